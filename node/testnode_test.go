package node

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"

	"cartwheel/ring"
	"cartwheel/storage"
	"cartwheel/vclock"
)

// testNode is a running node with helpers for tests. Helpers that take only a key use the bucket
// "b".
type testNode struct {
	*Node
	env    *testEnv
	cancel context.CancelFunc
	exited chan struct{}
	err    error // the result of Run, valid once exited is closed
}

// stop shuts the node down gracefully, and fails the test if Run has returned an error.
func (m *testNode) stop() {
	m.env.t.Helper()
	m.cancel()
	<-m.exited
	if m.err != nil {
		m.env.t.Errorf("stop %s: %v", m.cfg.Name, m.err)
	}
	m.err = nil
}

// stopAbruptly closes the node's transport before stopping the node. During a graceful shutdown,
// the node could still agree to further ring versions.
func (m *testNode) stopAbruptly() {
	if err := m.transport.Close(); err != nil {
		m.env.t.Error(err)
	}
	m.stop()
}

// response is the result of an HTTP request.
type response struct {
	status int
	header http.Header
	body   string
}

func (resp response) String() string {
	return fmt.Sprintf("%d %q %v", resp.status, resp.body, resp.header)
}

// request sends an HTTP request to the node. headers alternates between names and values.
func (m *testNode) request(method, path, body string, headers ...string) (response, error) {
	req, err := http.NewRequest(method, "http://"+m.Self().HTTP+path, strings.NewReader(body))
	if err != nil {
		return response{}, err
	}
	for i := 0; i < len(headers); i += 2 {
		req.Header.Set(headers[i], headers[i+1])
	}
	resp, err := m.env.http.Do(req)
	if err != nil {
		return response{}, err
	}
	defer resp.Body.Close()
	b, err := io.ReadAll(resp.Body)
	return response{resp.StatusCode, resp.Header, string(b)}, err
}

// want sends a request, and fails the test unless the response has the given status.
func (m *testNode) want(status int, method, path, body string, headers ...string) response {
	m.env.t.Helper()
	resp, err := m.request(method, path, body, headers...)
	if err != nil || resp.status != status {
		m.env.t.Errorf("%s: %s %s: %v, %v; want status %d", m.cfg.Name, method, path, resp, err, status)
	}
	return resp
}

// wantContains fails the test unless the body or the headers of the response contain text.
func wantContains(t *testing.T, resp response, text string) {
	t.Helper()
	if all := resp.body + fmt.Sprint(resp.header); !strings.Contains(all, text) {
		t.Errorf("%q is not in %s", text, all)
	}
}

func (m *testNode) put(key, value string) {
	m.env.t.Helper()
	m.want(http.StatusNoContent, "PUT", "/buckets/b/keys/"+key, value, "Content-Type", "text/plain")
}

// get reads a key, and fails the test unless it has the value want.
func (m *testNode) get(key, want string) {
	m.env.t.Helper()
	if resp := m.want(http.StatusOK, "GET", "/buckets/b/keys/"+key, ""); resp.body != want {
		m.env.t.Errorf("%s has %q under %s, want %q", m.cfg.Name, resp.body, key, want)
	}
}

func (m *testNode) delete(keys ...string) {
	m.env.t.Helper()
	for _, key := range keys {
		m.want(http.StatusNoContent, "DELETE", "/buckets/b/keys/"+key, "")
	}
}

// overwrite replaces all current values of the object at path.
func (m *testNode) overwrite(path, value string) {
	m.env.t.Helper()
	_, context := m.readAllReplicas(path)
	m.want(http.StatusNoContent, "PUT", path+"?w=all", value, "Content-Type", "text/plain", "X-Riak-Vclock", context)
}

// readAllReplicas reads an object with r=all. It returns the values and the context, which covers
// every dot of the object.
func (m *testNode) readAllReplicas(path string) (values, context string) {
	m.env.t.Helper()
	resp, err := m.request("GET", path+"?r=all", "", "Accept", "multipart/mixed, */*;q=0.5")
	if err != nil {
		m.env.t.Error(err)
	}
	return resp.body, resp.header.Get("X-Riak-Vclock")
}

func (m *testNode) setProps(status int, bucket, props string) response {
	m.env.t.Helper()
	return m.want(status, "PUT", "/buckets/"+bucket+"/props", `{"props":`+props+`}`, "Content-Type", "application/json")
}

func (m *testNode) bucketProp(bucket, name string) any {
	m.env.t.Helper()
	resp := m.want(http.StatusOK, "GET", "/buckets/"+bucket+"/props", "")
	var got struct{ Props map[string]any }
	if err := json.Unmarshal([]byte(resp.body), &got); err != nil {
		m.env.t.Error(err)
	}
	return got.Props[name]
}

// postChange requests a membership change, and checks the status.
func (m *testNode) postChange(status int, body string) response {
	m.env.t.Helper()
	return m.want(status, "POST", "/cluster/change", body, "Content-Type", "application/json")
}

func (m *testNode) storageKey(key string) storage.Key {
	name := ring.Key{Type: ring.DefaultType, Bucket: "b", Key: key}.Name()
	return storage.Key{Partition: m.View().Ring.Partition(name), Name: name}
}

// localObject returns the node's own replica of a key of bucket b.
func (m *testNode) localObject(key string) vclock.Object {
	m.env.t.Helper()
	name := ring.Key{Type: ring.DefaultType, Bucket: "b", Key: key}.Name()
	o, err := m.replicaStore.Get(m.View().Ring.Partition(name), name)
	if err != nil {
		m.env.t.Fatalf("%s: read the local replica of %s: %v", m.cfg.Name, key, err)
	}
	return o
}

// owns reports whether the node is an owner of a key of bucket b.
func (m *testNode) owns(key string) bool {
	name := ring.Key{Type: ring.DefaultType, Bucket: "b", Key: key}.Name()
	v := m.View()
	return v.Ring.Owns(v.Self, v.Ring.Partition(name), 0)
}

// ringIndexOf returns the index of node o among the members of m's ring.
func (m *testNode) ringIndexOf(o *testNode) int {
	i, _ := m.View().Ring.Index(o.Self().UUID)
	return i
}

// networkHost returns the name of the node's host in the in-memory network.
func (m *testNode) networkHost() string { return m.cfg.Network.(interface{ Name() string }).Name() }

func hostOfNode(m *testNode) string {
	name, _, _ := strings.Cut(m.Self().HTTP, ":")
	return name
}
