package node

// sleep-ok: every test runs in the bubble of inPlace.

import (
	"net/http"
	"slices"
	"strings"
	"testing"
)

// A program that sends its trace id as the name of every write means several writes. The second one
// is refused, by whichever node it comes, and not called stored.
func TestAnotherWriteUnderOneName(t *testing.T) {
	inPlace(t, func(t *testing.T, p *place) {
		nodes := p.cluster(5) // some own no copy, and forward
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
					a := m.want(http.StatusUnprocessableEntity, "PUT", path, other.body, headers...)
					if !strings.Contains(a.body, "use a new id for each write") {
						t.Errorf("%s: %q", name, a.body)
					}
				}
				m.want(http.StatusNoContent, "PUT", path, "first", append(id, "Content-Type", "text/plain")...) // the same again
				if a := m.want(http.StatusOK, "GET", path, ""); a.body != "first" {
					t.Errorf("%s: %q", name, a.body)
				}
			}
		}
		// A line of a batch has the same answer.
		const line = `{"op":"put","key":"X-Cartwheel-Request-Id","value":"second","request_id":"0123456789abcdef0123456789abcdef"}` + "\n"
		a := nodes[1].want(http.StatusOK, "POST", "/buckets/b/batch", line, "Content-Type", "application/x-ndjson")
		if !strings.Contains(a.body, `"status":422`) {
			t.Error(a.body)
		}
		// A put and a delete under one name are two writes.
		nodes[2].want(http.StatusNoContent, "DELETE", "/buckets/b/keys/X-Cartwheel-Request-Id", "",
			"X-Cartwheel-Request-Id", "0123456789abcdef0123456789abcdef")
		nodes[2].want(http.StatusNotFound, "GET", "/buckets/b/keys/X-Cartwheel-Request-Id", "")
	})
}
