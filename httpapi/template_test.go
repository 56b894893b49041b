package httpapi

import (
	"strings"
	"testing"
)

// What the router found for one request is not seen by the next one, which may get its exchange.
func TestExchangeUsedAgain(t *testing.T) {
	s := newCluster(t).server(t)
	for range 20 {
		r := do(s, "POST", "/types/default/buckets/b/keys", "v", "Content-Type", "text/plain")
		if l := r.Header.Get("Location"); !strings.HasPrefix(l, "/types/default/buckets/b/keys/") {
			t.Fatalf("location %q", l)
		}
		r = do(s, "POST", "/buckets/c/keys", "v", "Content-Type", "text/plain")
		if l := r.Header.Get("Location"); !strings.HasPrefix(l, "/buckets/c/keys/") {
			t.Fatalf("location %q", l)
		}
		want(t, do(s, "GET", "/nowhere", ""), 404, "-")
	}
}
