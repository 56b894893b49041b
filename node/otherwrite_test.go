package node

// sleep-ok: every test runs in the bubble of withTestEnv.

import (
	"net/http"
	"slices"
	"strings"
	"testing"
)

// A client that uses its trace id as the request id sends different writes with the same id. Every
// node must reject the second write instead of reporting it as stored.
func TestDifferentWriteWithSameRequestIDIsRejected(t *testing.T) {
	withTestEnv(t, func(t *testing.T, env *testEnv) {
		nodes := env.startCluster(5) // Some nodes are not owners, and forward the write.
		for _, name := range []string{"X-Cartwheel-Request-Id", "Idempotency-Key"} {
			id := []string{name, "0123456789abcdef0123456789abcdef"}
			path := "/buckets/b/keys/" + name
			nodes[0].want(http.StatusNoContent, "PUT", path+"?w=all", "first", append(id, "Content-Type", "text/plain")...)
			context := nodes[0].want(http.StatusOK, "GET", path, "").header.Get("X-Riak-Vclock")
			for _, m := range nodes {
				for _, other := range []struct{ body, contentType, meta string }{
					{"second", "text/plain", ""}, {"first", "text/html", ""}, {"first", "text/plain", "red"},
				} {
					headers := slices.Concat(id, []string{"Content-Type", other.contentType, "X-Riak-Vclock", context})
					if other.meta != "" {
						headers = append(headers, "X-Riak-Meta-Color", other.meta)
					}
					resp := m.want(http.StatusUnprocessableEntity, "PUT", path, other.body, headers...)
					if !strings.Contains(resp.body, "use a new id for each write") {
						t.Errorf("%s: %q", name, resp.body)
					}
				}
				m.want(http.StatusNoContent, "PUT", path, "first", append(id, "Content-Type", "text/plain")...) // a true retry
				if resp := m.want(http.StatusOK, "GET", path, ""); resp.body != "first" {
					t.Errorf("%s: %q", name, resp.body)
				}
			}
		}
		// A line of a batch gets the same response.
		const line = `{"op":"put","key":"X-Cartwheel-Request-Id","value":"second","request_id":"0123456789abcdef0123456789abcdef"}` + "\n"
		resp := nodes[1].want(http.StatusOK, "POST", "/buckets/b/batch", line, "Content-Type", "application/x-ndjson")
		if !strings.Contains(resp.body, `"status":422`) {
			t.Error(resp.body)
		}
		// A put and a delete with the same id are separate writes.
		nodes[2].want(http.StatusNoContent, "DELETE", "/buckets/b/keys/X-Cartwheel-Request-Id", "",
			"X-Cartwheel-Request-Id", "0123456789abcdef0123456789abcdef")
		nodes[2].want(http.StatusNotFound, "GET", "/buckets/b/keys/X-Cartwheel-Request-Id", "")
	})
}
