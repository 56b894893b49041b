package node

// sleep-ok: every test runs in the bubble of withTestEnv.

import (
	"fmt"
	"net/http"
	"testing"
	"time"
)

// A fallback node that cannot ask any owner whether a write is a retry must not store the write.
// Its hint could resurrect a value that has been replaced.
func TestFallbackDoesNotCoordinateRetry(t *testing.T) {
	withTestEnv(t, func(t *testing.T, env *testEnv) {
		nodes := env.startCluster(5)
		const path = "/buckets/b/keys/cut"
		var owner, other *testNode
		var owners, others []string
		for _, m := range nodes {
			host := m.cfg.Network.(interface{ Name() string }).Name()
			if m.owns("cut") {
				owner, owners = m, append(owners, host)
			} else {
				other, others = m, append(others, host)
			}
		}
		plain := []string{"Content-Type", "text/plain"}
		try := append([]string{"Idempotency-Key", "n1"}, plain...)
		owner.want(http.StatusNoContent, "PUT", path+"?w=all&pw=all", "one", try...)
		first := owner.want(http.StatusOK, "GET", path, "").header.Get("X-Riak-Vclock")
		owner.want(http.StatusNoContent, "PUT", path+"?w=all&pw=all", "two", append([]string{"X-Riak-Vclock", first}, plain...)...)
		before := owner.want(http.StatusOK, "GET", path, "").header.Get("X-Riak-Vclock")

		env.net.Partition(owners, others)
		time.Sleep(30 * time.Second) // until the owners are marked as down
		other.want(http.StatusServiceUnavailable, "PUT", path+"?timeout=5000", "one", try...)
		env.net.HealAll()
		env.await("a whole cluster", func() bool {
			for _, m := range nodes {
				if !m.Whole() {
					return false
				}
			}
			return allConnected(nodes)
		})
		other.want(http.StatusNoContent, "PUT", path, "one", try...)
		after := owner.want(http.StatusOK, "GET", path+"?r=all", "")
		if after.body != "two" || after.header.Get("X-Riak-Vclock") != before {
			t.Errorf("the replaced value is there again: %v", after)
		}
	})
}

// The conditions of a write are evaluated only once. A retry with the same request id succeeds,
// even after the value has been replaced.
func TestRetryDoesNotReevaluateConditions(t *testing.T) {
	for what, c := range map[string]struct{ header, props string }{
		"a condition":     {"If-None-Match", `{}`},
		"require_context": {"X-Other", `{"require_context":true}`},
	} {
		t.Run(what, func(t *testing.T) {
			withTestEnv(t, func(t *testing.T, env *testEnv) {
				nodes := env.startCluster(3)
				nodes[0].setProps(http.StatusNoContent, "b", c.props)
				const path = "/buckets/b/keys/k"
				try := []string{"Content-Type", "text/plain", "X-Cartwheel-Request-Id", fmt.Sprintf("%032d", 7), c.header, "*"}
				nodes[0].want(http.StatusNoContent, "PUT", path, "one", try...)
				read := nodes[1].want(http.StatusOK, "GET", path, "").header.Get("X-Riak-Vclock")
				nodes[1].want(http.StatusNoContent, "PUT", path, "two", "Content-Type", "text/plain", "X-Riak-Vclock", read)
				nodes[2].want(http.StatusNoContent, "PUT", path, "one", try...)
				nodes[0].get("k", "two")
			})
		})
	}
}
