package operations

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"cartwheel/internal/testkit/e2e"
)

// A proxy must neither multiply the refused requests, nor let a hot key take the nodes out of service.
func TestProxiesPassOnRefusals(t *testing.T) {
	t.Parallel()
	for name, p := range proxies {
		t.Run(name, func(t *testing.T) {
			var refusals atomic.Int64
			node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				if strings.HasSuffix(r.URL.Path, "/hot") {
					refusals.Add(1)
					w.Header().Set("Retry-After", "1")
					w.WriteHeader(http.StatusServiceUnavailable)
				}
			}))
			t.Cleanup(node.Close)
			addr := p.startForNode(t, &e2e.Node{HTTP: node.Listener.Addr().String()}, func(documented string) string { return documented })

			const requests = 100
			for range requests {
				got := sendRequest(t, "PUT", addr, "/v1/buckets/b/keys/hot", "1")
				if got.status != http.StatusServiceUnavailable || got.header.Get("Retry-After") != "1" {
					t.Fatalf("the client got %+v instead of the node's refusal", got)
				}
			}

			if got := refusals.Load(); got != requests {
				t.Errorf("the nodes have refused %d requests, but the client has sent %d", got, requests)
			}
			if got := sendRequest(t, "GET", addr, "/v1/buckets/b/keys/cold", ""); got.status != http.StatusOK {
				t.Errorf("another key got %+v", got)
			}
		})
	}
}
