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
	// riakListFor is how long a list may take. Riak's own 8 minutes are too few for a large cluster.
	riakListFor = 6 * time.Hour
	// maxListObject bounds one object of a list, in bytes.
	maxListObject = 16 << 20
	// riakIdle lets each worker keep its connection.
	riakIdle = 256
)

// Riak reads from a node of Riak KV over HTTP. It sends nothing but GET.
type Riak struct {
	base    string
	objects *client.Client // Riak answers for objects and properties as Cartwheel does
	lists   *http.Client   // but the names in its lists are not percent-encoded
}

// NewRiak connects to nothing yet. The caller closes the result.
func NewRiak(address string) (*Riak, error) {
	transport := http.DefaultTransport.(*http.Transport).Clone()
	transport.MaxIdleConns, transport.MaxIdleConnsPerHost = 0, riakIdle
	stay := func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
	c, err := client.New(client.Config{
		Endpoints: []string{address}, Retries: -1, Timeout: time.Minute,
		HTTPClient: &http.Client{Transport: &metaPrefixer{next: urlEncoded{transport}}, CheckRedirect: stay},
	})
	if err != nil {
		return nil, err
	}
	if address = strings.TrimSpace(address); !strings.Contains(address, "://") {
		address = "http://" + address
	}
	return &Riak{base: strings.TrimRight(address, "/"), objects: c, lists: &http.Client{
		Transport: urlEncoded{transport}, Timeout: riakListFor + time.Minute, CheckRedirect: stay,
	}}, nil
}

// urlEncoded tells Riak that the names in a path are percent-encoded. A Riak that is configured with http_url_encoding=compat
// would otherwise look up the encoded name, and find nothing.
type urlEncoded struct{ *http.Transport }

func (t urlEncoded) RoundTrip(req *http.Request) (*http.Response, error) {
	req = req.Clone(req.Context())
	req.Header.Set("X-Riak-URL-Encoding", "on")
	return t.Transport.RoundTrip(req)
}

// Close drops the idle connections.
func (r *Riak) Close() {
	r.objects.Close()
	r.lists.CloseIdleConnections()
}

// riakError is a failure on Riak's side. It does not unwrap, so that nobody takes it for one of the cluster.
type riakError struct{ cause error }

func (e riakError) Error() string { return "read from Riak: " + e.cause.Error() }

// errShortList says that a list broke off. Another attempt may succeed.
var errShortList = errors.New("the list is incomplete")

// segment escapes a part of a path. Riak reads a plus as a space.
func segment(name string) string {
	return strings.NewReplacer("+", "%2B", ".", "%2E").Replace(url.PathEscape(name))
}

// list visits the keys of a bucket, or the buckets of a type if the bucket has no name. A name may come twice, and a key
// may be a deleted one.
func (r *Riak) list(ctx context.Context, bucket client.Bucket, visit func(string) error) error {
	path := "/buckets?buckets=stream"
	if bucket.Name != "" {
		path = "/buckets/" + segment(bucket.Name) + "/keys?keys=stream"
	}
	if typed(bucket.Type) {
		path = "/types/" + segment(bucket.Type) + path
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, fmt.Sprint(r.base, path, "&timeout=", riakListFor.Milliseconds()), nil)
	if err != nil {
		return riakError{err}
	}
	req.Header.Set("Accept", "application/json")
	res, err := r.lists.Do(req)
	if err != nil {
		return riakError{fmt.Errorf("%w: %w", errShortList, err)}
	}
	defer res.Body.Close()
	if res.StatusCode != http.StatusOK {
		return riakError{&client.StatusError{Endpoint: r.base, Status: res.StatusCode, Message: "GET " + path}}
	}
	return readList(res.Body, visit)
}

// readList reads a streamed list. Its last object has no names, but so have some in the middle.
func readList(body io.Reader, visit func(string) error) error {
	bounded := &io.LimitedReader{R: body}
	dec := json.NewDecoder(bounded)
	for ended := false; ; {
		var o struct {
			Keys    []string        `json:"keys"`
			Buckets []string        `json:"buckets"`
			Error   json.RawMessage `json:"error"`
		}
		bounded.N = maxListObject
		switch err := dec.Decode(&o); {
		case err != nil && bounded.N == 0:
			return riakError{fmt.Errorf("a chunk of the list is larger than %d bytes", maxListObject)}
		case errors.Is(err, io.EOF) && ended:
			return nil
		case err != nil:
			return riakError{fmt.Errorf("%w: %w", errShortList, err)}
		case o.Error != nil:
			return riakError{fmt.Errorf("%w: %.200s", errShortList, o.Error)}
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

// values returns the values of a key without the deleted ones.
func (r *Riak) values(ctx context.Context, key client.Key) ([]client.Value, error) {
	quorum := client.Quorum{R: "quorum", NotFoundOK: "false", BasicQuorum: "false"}
	o, err := r.objects.Get(ctx, key, client.GetOptions{Quorum: quorum})
	if missing, ok := errors.AsType[*client.NotFoundError](err); ok && missing.Context == "" {
		// Riak gives up as soon as too many replicas lack the key, without waiting for the replica that listed it. With R=1
		// it waits for all of them. A 404 with a vector clock is a delete, and a stale replica must not undo that.
		quorum.R, quorum.PR = "1", "0"
		o, err = r.objects.Get(ctx, key, client.GetOptions{Quorum: quorum})
	}
	if missing, ok := errors.AsType[*client.NotFoundError](err); ok {
		if !missing.Deleted && garbled(key.Key) {
			return nil, errGarbled
		}
		return nil, nil
	}
	if err != nil {
		return nil, riakError{err}
	}
	if slices.ContainsFunc(o.Values, func(v client.Value) bool { return v.ContentType == "application/riak_counter" }) {
		return nil, errors.New("the value is a Riak counter, which Cartwheel does not support")
	}
	return slices.DeleteFunc(o.Values, func(v client.Value) bool { return v.Deleted }), nil
}

var errGarbled = errors.New("the key is not valid UTF-8, so Riak's key list does not return it intact")

// garbled reports whether a name may have been other bytes before it was JSON.
func garbled(name string) bool { return strings.Contains(name, "\uFFFD") }

// typed reports whether a bucket type is another than the default one.
func typed(name string) bool { return name != "" && name != "default" }
