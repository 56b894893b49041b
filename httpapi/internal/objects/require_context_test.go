package objects_test

import (
	"fmt"
	"strings"
	"testing"

	. "cartwheel/internal/testkit/apitest"
	"cartwheel/quorum"
)

// A bucket with require_context rejects a blind write only if the key has a value.
func TestRequireContext(t *testing.T) {
	c := NewCluster(t)
	a := c.NewAPI(t)
	Put(t, a, KeyPath, "old") // before the property was set
	WantResponse(t, Do(a, "PUT", "/buckets/b/props", `{"props":{"require_context":true}}`, "Content-Type", "application/json"), 204, "")
	writes := len(c.Puts)
	refused := func(method string, headers ...string) {
		t.Helper()
		r := WantResponse(t, Do(a, method, KeyPath, "x", append(headers, "Content-Type", "text/plain")...), 428, ContextRequiredText)
		if r.Header.Get("X-Cartwheel-Receipt") == "" || r.Header.Get("X-Riak-Vclock") != "" {
			t.Errorf("headers %v", r.Header)
		}
	}
	refused("PUT")
	refused("POST")
	refused("PUT", "If-Match", "*")
	refused("PUT", "Idempotency-Key", "1")
	refused("PUT", "X-Riak-If-Not-Modified", Do(a, "GET", KeyPath, "").Header.Get("X-Riak-Vclock"))
	WantResponse(t, Do(a, "PUT", KeyPath, "x", "Content-Type", "text/plain", "If-None-Match", "*"), 412, "-")
	WantResponse(t, Do(a, "PUT", "/buckets/b/keys/"+strings.Repeat("x", 5000), "x", "Content-Type", "text/plain"), 414, "-")
	if len(c.Puts) != writes {
		t.Fatal("something was written")
	}
	Put(t, a, KeyPath, "new", "X-Riak-Vclock", Do(a, "GET", KeyPath, "").Header.Get("X-Riak-Vclock"))
	refused("PUT")
	WantResponse(t, Do(a, "DELETE", KeyPath, ""), 204, "") // A delete reads the context itself.
	Put(t, a, KeyPath, "again")                            // over a tombstone
	refused("PUT")
	Put(t, a, KeyPath+"2", "first") // missing
	WantResponse(t, Do(a, "POST", "/buckets/b/keys", "x", "Content-Type", "text/plain"), 201, "")
	Put(t, a, "/buckets/other/keys/k", "x")
	Put(t, a, "/buckets/other/keys/k", "y")
	if page := ReadText(t, Do(a, "GET", "/metrics", "")); !strings.Contains(page, `cartwheel_rejected_total{reason="context_required"} 7`) {
		t.Error("the refusals were not counted")
	}
	// The retry of the write that created the key is not a blind overwrite.
	for _, id := range []string{"Idempotency-Key", "X-Cartwheel-Request-Id"} {
		for range 2 {
			Put(t, a, KeyPath+id, "x", id, strings.Repeat("7", 32))
		}
	}
	c.OnGet = func(quorum.GetRequest) (quorum.GetResult, error) { return quorum.GetResult{}, quorum.ErrTimeout }
	WantResponse(t, Do(a, "PUT", KeyPath, "x", "Content-Type", "text/plain"), 503, "request timed out\n")
}

// A client that has read a missing key does not write blindly, so a concurrent value stays as a sibling.
func TestRequireContextAcceptsTheContextOfAMissingKey(t *testing.T) {
	const path = "/v1" + KeyPath
	a := NewCluster(t).NewAPI(t)
	WantResponse(t, Do(a, "PUT", "/buckets/b/props", `{"props":{"require_context":true}}`, "Content-Type", "application/json"), 204, "")

	missing := Do(a, "GET", path, "").Header.Get("X-Cartwheel-Context")
	for _, value := range []string{"first", "second"} {
		WantResponse(t, Do(a, "PUT", path, value, "Content-Type", "text/plain", "X-Cartwheel-Context", missing), 204, "")
	}
	WantResponse(t, Do(a, "GET", path, ""), 409, "-")
}

// require_context adds exactly one read, with the request's quorums, and only for blind writes.
func TestRequireContextReadsOnce(t *testing.T) {
	c := NewCluster(t)
	a := c.NewAPI(t)
	context := ""
	for _, on := range []bool{false, true} {
		WantResponse(t, Do(a, "PUT", "/buckets/b/props", fmt.Sprintf(`{"props":{"require_context":%v}}`, on), "Content-Type", "application/json"), 204, "")
		for headers, reads := range map[string]int{"": map[bool]int{true: 1}[on], "If-None-Match": 1, "X-Riak-Vclock": 0} {
			key := fmt.Sprint(KeyPath, on, headers)
			Put(t, a, key, "x", "If-None-Match", "*")
			context = Do(a, "GET", key, "").Header.Get("X-Riak-Vclock")
			WantResponse(t, Do(a, "DELETE", key, ""), 204, "")
			before := len(c.Gets)
			switch headers {
			case "":
				Put(t, a, key+"?r=1&pr=2", "y")
			case "If-None-Match":
				Put(t, a, key+"?r=1&pr=2", "y", headers, "*")
			default:
				Put(t, a, key+"?r=1&pr=2", "y", headers, context)
			}
			if got := len(c.Gets) - before; got != reads {
				t.Errorf("on %v, %s: %d reads, want %d", on, headers, got, reads)
			}
			if reads > 0 && (c.Gets[before].R != 1 || c.Gets[before].PR != 2) {
				t.Errorf("read with %+v", c.Gets[before].Options)
			}
		}
	}
}
