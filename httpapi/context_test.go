package httpapi

import (
	"strings"
	"testing"
)

// A pooled Context does not keep the path variables of its previous request.
func TestPooledContextIsReset(t *testing.T) {
	s := newFakeCluster(t).newAPI(t)
	for range 20 {
		r := do(s, "POST", "/types/default/buckets/b/keys", "v", "Content-Type", "text/plain")
		if l := r.Header.Get("Location"); !strings.HasPrefix(l, "/types/default/buckets/b/keys/") {
			t.Fatalf("location %q", l)
		}
		r = do(s, "POST", "/buckets/c/keys", "v", "Content-Type", "text/plain")
		if l := r.Header.Get("Location"); !strings.HasPrefix(l, "/buckets/c/keys/") {
			t.Fatalf("location %q", l)
		}
		wantResponse(t, do(s, "GET", "/nowhere", ""), 404, "-")
	}
}
