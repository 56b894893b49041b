package nodetest

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"
	"time"
)

// Response is the result of an HTTP request.
type Response struct {
	Status int
	Header http.Header
	Body   string
}

func (resp Response) String() string {
	return fmt.Sprintf("%d %q %v", resp.Status, resp.Body, resp.Header)
}

// These headers set the content type of a request.
var (
	AsText  = []string{"Content-Type", "text/plain"}
	AsBatch = []string{"Content-Type", "application/x-ndjson"}
	AsJSON  = []string{"Content-Type", "application/json"}
)

// WithHeaders returns a copy of headers with more names and values.
func WithHeaders(headers []string, more ...string) []string {
	return append(append([]string{}, headers...), more...)
}

// SessionHeader is the header that carries a session's token.
const SessionHeader = "X-Cartwheel-Session"

// requestTimeout makes a test fail instead of hang if a response never ends, such as a change feed that
// the node should have refused. The nodes' timers would keep simulated time running forever.
const requestTimeout = 10 * time.Minute

// Request sends an HTTP request to the node. headers alternates between names and values.
func (m *Node) Request(method, path, body string, headers ...string) (Response, error) {
	ctx, cancel := context.WithTimeout(context.Background(), requestTimeout)
	defer cancel()

	req, err := http.NewRequestWithContext(ctx, method, "http://"+m.Self().HTTP+path, strings.NewReader(body))
	if err != nil {
		return Response{}, err
	}
	for i := 0; i < len(headers); i += 2 {
		req.Header.Set(headers[i], headers[i+1])
	}
	resp, err := m.Env.HTTP.Do(req)
	if err != nil {
		return Response{}, err
	}
	defer resp.Body.Close()
	b, err := io.ReadAll(resp.Body)
	return Response{resp.StatusCode, resp.Header, string(b)}, err
}

// Want sends a request, and fails the test unless the response has the given status.
func (m *Node) Want(status int, method, path, body string, headers ...string) Response {
	m.Env.T.Helper()
	resp, err := m.Request(method, path, body, headers...)
	if err != nil || resp.Status != status {
		m.Env.T.Errorf("%s: %s %s: %v, %v; want status %d", m.Config.Name, method, path, resp, err, status)
	}
	return resp
}

// Put writes a text value without a context.
func (m *Node) Put(key, value string) {
	m.Env.T.Helper()
	m.Want(http.StatusNoContent, "PUT", "/buckets/b/keys/"+key, value, "Content-Type", "text/plain")
}

// Get reads a key, and fails the test unless it has the value want.
func (m *Node) Get(key, want string) {
	m.Env.T.Helper()
	if resp := m.Want(http.StatusOK, "GET", "/buckets/b/keys/"+key, ""); resp.Body != want {
		m.Env.T.Errorf("%s has %q under %s, want %q", m.Config.Name, resp.Body, key, want)
	}
}

// Delete deletes the keys without a context.
func (m *Node) Delete(keys ...string) {
	m.Env.T.Helper()
	for _, key := range keys {
		m.Want(http.StatusNoContent, "DELETE", "/buckets/b/keys/"+key, "")
	}
}

// Overwrite replaces all current values of the object at path.
func (m *Node) Overwrite(path, value string) {
	m.Env.T.Helper()
	_, context := m.ReadAllReplicas(path)
	m.Want(http.StatusNoContent, "PUT", path+"?w=all", value, "Content-Type", "text/plain", "X-Riak-Vclock", context)
}

// ReadAllReplicas reads an object with r=all. It returns the values and the context, which covers
// every dot of the object.
func (m *Node) ReadAllReplicas(path string) (values, context string) {
	m.Env.T.Helper()
	resp, err := m.Request("GET", path+"?r=all", "", "Accept", "multipart/mixed, */*;q=0.5")
	if err != nil {
		m.Env.T.Error(err)
	}
	return resp.Body, resp.Header.Get("X-Riak-Vclock")
}

// PutExpiring writes a JSON value without a context. expires is the value of X-Cartwheel-Expires,
// and may be empty.
func (m *Node) PutExpiring(status int, key, value, expires string, headers ...string) Response {
	return m.Want(status, "PUT", "/buckets/b/keys/"+key, value,
		append(headers, "Content-Type", "application/json", "X-Cartwheel-Expires", expires)...)
}

// WriteIdempotent sends a write with an Idempotency-Key, and checks the status.
func (m *Node) WriteIdempotent(status int, method, path, body, idempotencyKey string, headers ...string) Response {
	m.Env.T.Helper()
	return m.Want(status, method, path, body, append(headers, "Content-Type", "text/plain", "Idempotency-Key", idempotencyKey)...)
}

// SetProps sets a bucket's properties from a JSON object, and checks the status.
func (m *Node) SetProps(status int, bucket, props string) Response {
	m.Env.T.Helper()
	return m.Want(status, "PUT", "/buckets/"+bucket+"/props", `{"props":`+props+`}`, "Content-Type", "application/json")
}

// SetType creates or changes a bucket type, and checks the status.
func (m *Node) SetType(status int, typ, props string) Response {
	m.Env.T.Helper()
	return m.Want(status, "PUT", "/types/"+typ+"/props", `{"props":`+props+`}`, "Content-Type", "application/json")
}

// BucketProp returns a property of a bucket, as the HTTP API reports it.
func (m *Node) BucketProp(bucket, name string) any {
	m.Env.T.Helper()
	resp := m.Want(http.StatusOK, "GET", "/buckets/"+bucket+"/props", "")
	var got struct{ Props map[string]any }
	if err := json.Unmarshal([]byte(resp.Body), &got); err != nil {
		m.Env.T.Error(err)
	}
	return got.Props[name]
}

// PostChange requests a membership change, and checks the status.
func (m *Node) PostChange(status int, body string) Response {
	m.Env.T.Helper()
	return m.Want(status, "POST", "/cluster/change", body, "Content-Type", "application/json")
}
