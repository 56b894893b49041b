package httpapi_test

import (
	"strings"
	"testing"

	. "cartwheel/internal/testkit/apitest"
)

// A pooled Context does not keep the path variables of its previous request.
func TestPooledContextIsReset(t *testing.T) {
	s := NewCluster(t).NewAPI(t)
	for range 20 {
		r := Do(s, "POST", "/types/default/buckets/b/keys", "v", "Content-Type", "text/plain")
		if l := r.Header.Get("Location"); !strings.HasPrefix(l, "/types/default/buckets/b/keys/") {
			t.Fatalf("location %q", l)
		}
		r = Do(s, "POST", "/buckets/c/keys", "v", "Content-Type", "text/plain")
		if l := r.Header.Get("Location"); !strings.HasPrefix(l, "/buckets/c/keys/") {
			t.Fatalf("location %q", l)
		}
		WantResponse(t, Do(s, "GET", "/nowhere", ""), 404, "-")
	}
}
