package bulk

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"cartwheel/client"
)

const (
	// riakListTimeout is the time limit for a list. Riak's default of 8 minutes is too short for a
	// large cluster.
	riakListTimeout = 6 * time.Hour
	// maxListChunkBytes limits the size of one JSON object in a streamed list.
	maxListChunkBytes = 16 << 20
	// riakIdleConns is large enough for each worker to keep its connection.
	riakIdleConns = 256
)

// Riak is a read-only HTTP client for a Riak KV node. It sends only GET requests.
type Riak struct {
	base      string
	conns     *exactTransport
	listConns *http.Transport
	objects   *client.Client // for objects and properties, where Riak's API matches Cartwheel's
	lists     *http.Client   // for lists, in which Riak does not percent-encode the names
}

// NewRiak returns a client for the Riak node at address, without connecting yet. The caller must
// call Close.
func NewRiak(address string) (*Riak, error) {
	conns := &exactTransport{idle: make(chan *riakConn, riakIdleConns)}
	noRedirects := func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
	c, err := client.New(client.Config{
		Endpoints: []string{address}, Retries: -1, Timeout: time.Minute,
		HTTPClient: &http.Client{Transport: &metaPrefixTransport{next: urlEncodingTransport{conns}}, CheckRedirect: noRedirects},
	})
	if err != nil {
		return nil, err
	}
	if address = strings.TrimSpace(address); !strings.Contains(address, "://") {
		address = "http://" + address
	}
	base := strings.TrimRight(address, "/")

	transport := http.DefaultTransport.(*http.Transport).Clone()
	conns.ping, err = url.Parse(base + "/ping")
	if err == nil {
		conns.proxy, err = http.ProxyFromEnvironment(&http.Request{URL: conns.ping})
	}
	if err != nil {
		c.Close()
		return nil, err
	}
	return &Riak{base: base, conns: conns, listConns: transport, objects: c.RiakAPI(), lists: &http.Client{
		Transport: urlEncodingTransport{transport}, Timeout: riakListTimeout + time.Minute, CheckRedirect: noRedirects,
	}}, nil
}

// urlEncodingTransport adds a header that makes Riak percent-decode the names in a path. A Riak
// that is configured with http_url_encoding=compat would otherwise look up the encoded name, and
// find nothing.
type urlEncodingTransport struct{ next http.RoundTripper }

// RoundTrip sends a copy of req with the header "X-Riak-URL-Encoding: on", which makes Riak decode
// the bucket and key in the URL.
func (t urlEncodingTransport) RoundTrip(req *http.Request) (*http.Response, error) {
	req = req.Clone(req.Context())
	req.Header.Set("X-Riak-URL-Encoding", "on")
	return t.next.RoundTrip(req)
}

// Close closes the idle connections.
func (r *Riak) Close() {
	r.objects.Close()
	r.conns.closeIdle()
	r.listConns.CloseIdleConnections()
}

// riakError is an error from Riak. It has no Unwrap method, so that callers cannot mistake it for
// an error from Cartwheel.
type riakError struct{ cause error }

func (e riakError) Error() string { return "read from Riak: " + e.cause.Error() }

// newRiakError wraps an error of package client, which would describe an uncopyableError as an unreachable node.
func newRiakError(err error) error {
	if uncopyable, ok := errors.AsType[uncopyableError](err); ok {
		return uncopyable
	}
	if isInternalError(err) { // The body is a page with a stack trace.
		return riakError{errUnreadable}
	}
	if lacksPrimaries(riakError{err}) {
		return riakError{fmt.Errorf("%w; check that all Riak nodes are up", err)}
	}
	return riakError{err}
}

// lacksPrimaries reports whether Riak has reached too few primary replicas. A node is then down, even if other reads succeed.
func lacksPrimaries(err error) bool {
	fromRiak, _ := errors.AsType[riakError](err)
	missed, ok := errors.AsType[*client.QuorumError](fromRiak.cause)
	return ok && missed.Requirement == "PR"
}

func isInternalError(err error) bool {
	e, ok := errors.AsType[*client.StatusError](err)
	return ok && e.Status == http.StatusInternalServerError
}

// Riak fails in these two ways whenever it cannot encode certain data, but also during an outage.
var (
	errUnreadable = errors.New("status 500; the likely cause is a content type without a slash, a link in a bucket type, " +
		"or an element that is not UTF-8")
	errListCut = errors.New("the connection was closed, probably at a name that is not valid UTF-8")
)

// errIncompleteList means that a list was cut short. A retry may succeed.
var errIncompleteList = errors.New("the list is incomplete")

// escapePathSegment escapes one segment of a URL path. It also escapes dots, and "+" because Riak
// reads it as a space.
func escapePathSegment(name string) string {
	return strings.NewReplacer("+", "%2B", ".", "%2E").Replace(url.PathEscape(name))
}

// listNames calls visit for each key of a bucket, or for each bucket of the type if bucket.Name is
// empty. The list may contain duplicates and deleted keys. It calls onData whenever bytes arrive.
func (r *Riak) listNames(ctx context.Context, bucket client.Bucket, onData func(), visit func(string) error) error {
	path := "/buckets?buckets=stream"
	if bucket.Name != "" {
		path = "/buckets/" + escapePathSegment(bucket.Name) + "/keys?keys=stream"
	}
	if isCustomType(bucket.Type) {
		path = "/types/" + escapePathSegment(bucket.Type) + path
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, fmt.Sprint(r.base, path, "&timeout=", riakListTimeout.Milliseconds()), nil)
	if err != nil {
		return riakError{err}
	}
	req.Header.Set("Accept", "application/json")
	res, err := r.lists.Do(req)
	if err != nil {
		return riakError{fmt.Errorf("%w: %w", errIncompleteList, err)}
	}
	defer res.Body.Close()
	if res.StatusCode != http.StatusOK {
		return riakError{&client.StatusError{Endpoint: r.base, Status: res.StatusCode, Message: "GET " + path}}
	}
	return readList(io.TeeReader(res.Body, onWrite(onData)), visit)
}

// onWrite is an io.Writer that discards its input, and calls the function.
type onWrite func()

func (f onWrite) Write(p []byte) (int, error) {
	f()
	return len(p), nil
}

// readList calls visit for each name in a streamed list. A complete list ends with a JSON object
// that has an empty array of names. Such objects also occur in the middle, so the list is complete
// only if the body ends there.
func readList(body io.Reader, visit func(string) error) error {
	bounded := &io.LimitedReader{R: body}
	dec := json.NewDecoder(bounded)
	for ended := false; ; {
		var o struct {
			Keys    []string        `json:"keys"`
			Buckets []string        `json:"buckets"`
			Error   json.RawMessage `json:"error"`
		}
		bounded.N = maxListChunkBytes
		switch err := dec.Decode(&o); {
		case err != nil && bounded.N == 0:
			return riakError{fmt.Errorf("a chunk of the list of keys or buckets is larger than %d bytes", maxListChunkBytes)}
		case errors.Is(err, io.EOF) && ended:
			return nil
		case errors.Is(err, io.ErrUnexpectedEOF):
			return riakError{fmt.Errorf("%w: %w", errIncompleteList, errListCut)}
		case err != nil:
			return riakError{fmt.Errorf("%w: %w", errIncompleteList, err)}
		case o.Error != nil:
			return riakError{fmt.Errorf("%w: %.200s", errIncompleteList, o.Error)}
		}
		names := slices.Concat(o.Keys, o.Buckets)
		for _, name := range names {
			if err := visit(name); err != nil {
				return err
			}
		}
		ended = len(names) == 0 && (o.Keys != nil || o.Buckets != nil)
	}
}

// isCustomType reports whether name is a bucket type other than the default type.
func isCustomType(name string) bool { return name != "" && name != "default" }
