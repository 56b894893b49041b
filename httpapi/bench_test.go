package httpapi_test

import (
	"bytes"
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"runtime/debug"
	"slices"
	"strings"
	"testing"

	"cartwheel/httpapi"
	. "cartwheel/internal/testkit/apitest"
	"cartwheel/quorum"
	"cartwheel/ring"
	"cartwheel/vclock"
)

// constantCoordinator always returns the same object, at no cost.
type constantCoordinator struct {
	object  vclock.Object
	receipt quorum.Receipt
}

func (i *constantCoordinator) Get(context.Context, quorum.GetRequest) (quorum.GetResult, error) {
	return quorum.GetResult{Object: i.object, Receipt: i.receipt}, nil
}

func (i *constantCoordinator) Put(context.Context, quorum.PutRequest) (quorum.PutResult, error) {
	return quorum.PutResult{Object: i.object, Receipt: i.receipt}, nil
}

func (i *constantCoordinator) Delete(context.Context, quorum.DeleteRequest) (quorum.DeleteResult, error) {
	return quorum.DeleteResult{Receipt: i.receipt}, nil
}

func (i *constantCoordinator) Outlook(ring.Key, quorum.Options, quorum.Options, []quorum.OwnerReplica) (r, w quorum.DryRun, err error) {
	return r, w, nil
}

func (i *constantCoordinator) Explain(context.Context, ring.Key, int) ([]quorum.OwnerReplica, error) {
	return nil, nil
}

// nopWriter is a ResponseWriter that discards the body and records the status.
type nopWriter struct {
	header http.Header
	status int
}

func (s *nopWriter) Header() http.Header { return s.header }

func (s *nopWriter) WriteHeader(status int) { s.status = status }

func (s *nopWriter) Write(b []byte) (int, error) { return len(b), nil }

// BenchmarkRequest measures the API's own cost for a 1 KiB value: routing, parsing, headers and
// metrics. It excludes net/http and the coordinator.
func BenchmarkRequest(b *testing.B) {
	value := bytes.Repeat([]byte("x"), 1024)
	c := NewCluster(b)
	key := ring.Key{Bucket: "carts", Key: "user-17"}
	c.StoreDirectly(key, vclock.Write{ContentType: "application/json", Value: value})
	coordinator := &constantCoordinator{c.Records[key.Name()].Object, c.Receipt(quorum.Options{N: 3}, 2)}
	plain := coordinator.object
	WantResponse(b, Do(c.NewAPI(b), "POST", "/buckets/carts/counters/n", "1"), 204, "")
	counter := c.Records[ring.Key{Type: ring.DefaultType, Bucket: "carts", Key: "n"}.Name()].Object
	a, err := httpapi.New(httpapi.Config{Coordinator: coordinator, Properties: c, Node: c})
	if err != nil {
		b.Fatal(err)
	}
	read := Do(a, "GET", "/buckets/carts/keys/user-17", "")
	context, etag := read.Header.Get("X-Riak-Vclock"), ETagOf(read)
	for _, bench := range []struct {
		name, method, target string
		header               http.Header
		want                 int
		most                 float64 // the allowed number of allocations, or 0 for no limit
	}{
		{"get", "GET", "/buckets/carts/keys/user-17", http.Header{"Accept": {"*/*"}}, 200, 16},
		{"get/304", "GET", "/buckets/carts/keys/user-17", http.Header{"Accept": {"*/*"}, "If-None-Match": {etag}}, 304, 14},
		{"get/gzip", "GET", "/buckets/carts/keys/user-17", http.Header{"Accept": {"*/*"}, "Accept-Encoding": {"gzip, deflate"}}, 200, 0},
		{"get/query", "GET", "/buckets/carts/keys/user-17?r=2&timeout=5000", http.Header{}, 200, 16},
		{"put", "PUT", "/buckets/carts/keys/user-17", http.Header{"Content-Type": {"application/json"}}, 204, 12},
		{"put/context", "PUT", "/buckets/carts/keys/user-17", http.Header{"Content-Type": {"application/json"}, "X-Riak-Vclock": {context}}, 204, 14},
		{"put/meta", "PUT", "/buckets/carts/keys/user-17", http.Header{"Content-Type": {"application/json"}, "X-Riak-Meta-Color": {"blue"}}, 204, 14},
		{"put/retry", "PUT", "/buckets/carts/keys/user-17", http.Header{"Content-Type": {"application/json"}, "Idempotency-Key": {"order-17"}}, 204, 0},
		{"counter/get", "GET", "/buckets/carts/counters/n", http.Header{"Accept": {"*/*"}}, 200, 22},
		{"counter/post", "POST", "/buckets/carts/counters/n", http.Header{}, 204, 16},
		{"ping", "GET", "/ping", http.Header{}, 200, 9},
	} {
		b.Run(bench.name, func(b *testing.B) {
			value := value
			if coordinator.object = plain; strings.HasPrefix(bench.name, "counter") {
				value, coordinator.object = []byte("1"), counter
			}
			body := bytes.NewReader(value)
			r := httptest.NewRequest(bench.method, bench.target, nil)
			r.Header = bench.header
			w := &nopWriter{header: http.Header{}}
			once := func() {
				if bench.method != "GET" {
					body.Reset(value)
					r.Body, r.ContentLength = io.NopCloser(body), int64(len(value))
				}
				clear(w.header)
				a.ServeHTTP(w, r)
				if w.status != bench.want {
					b.Fatalf("status %d", w.status)
				}
			}
			if got := testing.AllocsPerRun(200, once); bench.most > 0 && got > bench.most && !raceDetector() {
				b.Errorf("%v allocations, there were %v", got, bench.most)
			}
			b.ReportAllocs()
			for b.Loop() {
				once()
			}
		})
	}
}

// raceDetector reports whether the race detector is enabled, which makes sync.Pool drop items at
// random.
func raceDetector() bool {
	info, ok := debug.ReadBuildInfo()
	return ok && slices.Contains(info.Settings, debug.BuildSetting{Key: "-race", Value: "true"})
}
