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
	base    string
	objects *client.Client // for objects and properties, where Riak's API matches Cartwheel's
	lists   *http.Client   // for lists, in which Riak does not percent-encode the names
}

// NewRiak returns a client for the Riak node at address, without connecting yet. The caller must
// call Close.
func NewRiak(address string) (*Riak, error) {
	transport := http.DefaultTransport.(*http.Transport).Clone()
	transport.MaxIdleConns, transport.MaxIdleConnsPerHost = 0, riakIdleConns
	noRedirects := func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
	c, err := client.New(client.Config{
		Endpoints: []string{address}, Retries: -1, Timeout: time.Minute,
		HTTPClient: &http.Client{Transport: &metaPrefixTransport{next: urlEncodingTransport{transport}}, CheckRedirect: noRedirects},
	})
	if err != nil {
		return nil, err
	}
	if address = strings.TrimSpace(address); !strings.Contains(address, "://") {
		address = "http://" + address
	}
	return &Riak{base: strings.TrimRight(address, "/"), objects: c, lists: &http.Client{
		Transport: urlEncodingTransport{transport}, Timeout: riakListTimeout + time.Minute, CheckRedirect: noRedirects,
	}}, nil
}

// urlEncodingTransport adds a header that makes Riak percent-decode the names in a path. A Riak
// that is configured with http_url_encoding=compat would otherwise look up the encoded name, and
// find nothing.
type urlEncodingTransport struct{ *http.Transport }

// RoundTrip sends a copy of req with the header "X-Riak-URL-Encoding: on", which makes Riak decode
// the bucket and key in the URL.
func (t urlEncodingTransport) RoundTrip(req *http.Request) (*http.Response, error) {
	req = req.Clone(req.Context())
	req.Header.Set("X-Riak-URL-Encoding", "on")
	return t.Transport.RoundTrip(req)
}

// Close closes the idle connections.
func (r *Riak) Close() {
	r.objects.Close()
	r.lists.CloseIdleConnections()
}

// riakError is an error from Riak. It has no Unwrap method, so that callers cannot mistake it for
// an error from Cartwheel.
type riakError struct{ cause error }

func (e riakError) Error() string { return "read from Riak: " + e.cause.Error() }

// errIncompleteList means that a list was cut short. A retry may succeed.
var errIncompleteList = errors.New("the list is incomplete")

// escapePathSegment escapes one segment of a URL path. It also escapes dots, and "+" because Riak
// reads it as a space.
func escapePathSegment(name string) string {
	return strings.NewReplacer("+", "%2B", ".", "%2E").Replace(url.PathEscape(name))
}

// listNames calls visit for each key of a bucket, or for each bucket of the type if bucket.Name is
// empty. The list may contain duplicates and deleted keys.
func (r *Riak) listNames(ctx context.Context, bucket client.Bucket, visit func(string) error) error {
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
	return readList(res.Body, visit)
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

// getValues returns the values of a key in Riak, without tombstones. It returns no values and no
// error if the key does not exist, and errRiakCounter if the key is a counter of Riak 1.4.
func (r *Riak) getValues(ctx context.Context, key client.Key) ([]client.Value, error) {
	o, err := readFromRiak(key, func(q client.Quorum) (*client.Object, error) {
		return r.objects.Get(ctx, key, client.GetOptions{Quorum: q, Resolve: client.ResolveSiblings})
	})
	if o == nil {
		return nil, err
	}
	values := slices.DeleteFunc(o.Values, func(v client.Value) bool { return v.Deleted })
	if err := checkForCounter(key, values); err != nil {
		return nil, err
	}
	return values, nil
}

// readFromRiak calls read with the quorums that find a key even if only one replica has it. It returns
// nil and no error if the key does not exist. It fails for a missing key whose name Riak's list has
// garbled.
func readFromRiak[T any](key client.Key, read func(client.Quorum) (*T, error)) (*T, error) {
	quorum := client.Quorum{R: "quorum", NotFoundOK: "false", BasicQuorum: "false"}
	result, err := read(quorum)
	if missing, ok := errors.AsType[*client.NotFoundError](err); ok && missing.Context == "" && !missing.Deleted {
		// Riak returns 404 as soon as too many replicas lack the key, without waiting for the
		// replica that listed it. With R=1 it waits for all of them. A 404 for a deleted key is not
		// retried, because a stale replica must not undo the delete.
		quorum.R, quorum.PR = "1", "0"
		result, err = read(quorum)
	}
	if missing, ok := errors.AsType[*client.NotFoundError](err); ok {
		if !missing.Deleted && isGarbled(key.Key) {
			return nil, errGarbled
		}
		return nil, nil
	}
	if err != nil {
		return nil, riakError{err}
	}
	return result, nil
}

var errGarbled = errors.New("the key is not valid UTF-8, so Riak's key list does not return it intact")

// isGarbled reports whether a name contains U+FFFD, which suggests that the JSON of Riak's list has
// replaced invalid UTF-8 in it.
func isGarbled(name string) bool { return strings.Contains(name, "\uFFFD") }

// isCustomType reports whether name is a bucket type other than the default type.
func isCustomType(name string) bool { return name != "" && name != "default" }
