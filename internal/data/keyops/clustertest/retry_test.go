package clustertest

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"cartwheel/internal/testkit/longtest"
	"cartwheel/internal/testkit/nodetest"
)

// A fallback node that cannot ask any owner whether a write is a retry must not store the write.
// Its hint could resurrect a value that has been replaced.
func TestFallbackDoesNotCoordinateRetry(t *testing.T) {
	longtest.Heavy(t)
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartCluster(5)
		const path = "/buckets/b/keys/cut"
		var owner, other *nodetest.Node
		var owners, others []*nodetest.Node
		for _, m := range nodes {
			if m.Owns("cut") {
				owner, owners = m, append(owners, m)
			} else {
				other, others = m, append(others, m)
			}
		}
		plain := []string{"Content-Type", "text/plain"}
		try := append([]string{"Idempotency-Key", "n1"}, plain...)
		owner.Want(http.StatusNoContent, "PUT", path+"?w=all&pw=all", "one", try...)
		first := owner.Want(http.StatusOK, "GET", path, "").Header.Get("X-Riak-Vclock")
		owner.Want(http.StatusNoContent, "PUT", path+"?w=all&pw=all", "two", append([]string{"X-Riak-Vclock", first}, plain...)...)
		before := owner.Want(http.StatusOK, "GET", path, "").Header.Get("X-Riak-Vclock")

		env.CutApart(owners, others)
		other.Want(http.StatusServiceUnavailable, "PUT", path+"?timeout=5000", "one", try...)
		env.Net.HealAll()
		env.Await("all nodes to be in sync", func() bool {
			for _, m := range nodes {
				if !m.Whole() {
					return false
				}
			}
			return nodetest.AllConnected(nodes)
		})
		other.Want(http.StatusNoContent, "PUT", path, "one", try...)
		after := owner.Want(http.StatusOK, "GET", path+"?r=all", "")
		if after.Body != "two" || after.Header.Get("X-Riak-Vclock") != before {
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
			nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
				nodes := env.StartCluster(3)
				nodes[0].SetProps(http.StatusNoContent, "b", c.props)
				const path = "/buckets/b/keys/k"
				try := []string{"Content-Type", "text/plain", "X-Cartwheel-Request-Id", fmt.Sprintf("%032d", 7), c.header, "*"}
				nodes[0].Want(http.StatusNoContent, "PUT", path, "one", try...)
				read := nodes[1].Want(http.StatusOK, "GET", path, "").Header.Get("X-Riak-Vclock")
				nodes[1].Want(http.StatusNoContent, "PUT", path, "two", "Content-Type", "text/plain", "X-Riak-Vclock", read)
				nodes[2].Want(http.StatusNoContent, "PUT", path, "one", try...)
				nodes[0].Get("k", "two")
			})
		})
	}
}

// Two clients retry their writes on the other side of a network partition, in a last-write-wins
// bucket. Each write therefore replaces the other one on one side. The later write must win,
// whether a read or anti-entropy merges the sides.
func TestRetriesOnBothSidesOfAPartition(t *testing.T) {
	for name, read := range map[string]bool{"read": true, "anti-entropy": false} {
		t.Run(name, func(t *testing.T) {
			nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
				nodes := env.StartCluster(2)
				nodes[0].SetProps(204, "b", `{"allow_mult":false}`)
				env.Net.Partition([]string{"10.0.0.1"}, []string{"10.0.0.2"})
				for i, value := range []string{"a", "b", "b", "a"} {
					nodes[i/2].Want(204, "PUT", "/buckets/b/keys/k?w=1", value,
						"Content-Type", "text/plain", "X-Cartwheel-Request-Id", "0000000000000000000000000000000"+value)
					time.Sleep(10 * time.Second) // until none of its messages is in flight
				}
				env.Net.HealAll()
				if read {
					env.Await("a read of both", func() bool {
						resp, err := nodes[0].Request("GET", "/buckets/b/keys/k?r=2", "")
						if err != nil || resp.Status != 503 && resp.Body != "a" {
							t.Fatal(resp, err)
						}
						return resp.Status == 200
					})
				}
				env.AwaitSettled(nodes...)
				for _, m := range nodes {
					m.Get("k?r=1", "a")
				}
			})
		})
	}
}

// A client that uses its trace id as the request id sends different writes with the same id. Every
// node must reject the second write instead of reporting it as stored.
func TestDifferentWriteWithSameRequestIDIsRejected(t *testing.T) {
	longtest.Heavy(t)
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartCluster(5) // Some nodes are not owners, and forward the write.
		for _, name := range []string{"X-Cartwheel-Request-Id", "Idempotency-Key"} {
			id := []string{name, "0123456789abcdef0123456789abcdef"}
			path := "/buckets/b/keys/" + name
			nodes[0].Want(http.StatusNoContent, "PUT", path+"?w=all", "first", append(id, "Content-Type", "text/plain")...)
			context := nodes[0].Want(http.StatusOK, "GET", path, "").Header.Get("X-Riak-Vclock")
			for _, m := range nodes {
				for _, other := range []struct{ body, contentType, meta string }{
					{"second", "text/plain", ""}, {"first", "text/html", ""}, {"first", "text/plain", "red"},
				} {
					headers := slices.Concat(id, []string{"Content-Type", other.contentType, "X-Riak-Vclock", context})
					if other.meta != "" {
						headers = append(headers, "X-Riak-Meta-Color", other.meta)
					}
					resp := m.Want(http.StatusUnprocessableEntity, "PUT", path, other.body, headers...)
					if !strings.Contains(resp.Body, "use a new id for each write") {
						t.Errorf("%s: %q", name, resp.Body)
					}
				}
				m.Want(http.StatusNoContent, "PUT", path, "first", append(id, "Content-Type", "text/plain")...) // a true retry
				if resp := m.Want(http.StatusOK, "GET", path, ""); resp.Body != "first" {
					t.Errorf("%s: %q", name, resp.Body)
				}
			}
		}
		// A line of a batch gets the same response.
		const line = `{"op":"put","key":"X-Cartwheel-Request-Id","value":"second","request_id":"0123456789abcdef0123456789abcdef"}` + "\n"
		resp := nodes[1].Want(http.StatusOK, "POST", "/buckets/b/batch", line, "Content-Type", "application/x-ndjson")
		if !strings.Contains(resp.Body, `"status":422`) {
			t.Error(resp.Body)
		}
		// A put and a delete with the same id are separate writes.
		nodes[2].Want(http.StatusNoContent, "DELETE", "/buckets/b/keys/X-Cartwheel-Request-Id", "",
			"X-Cartwheel-Request-Id", "0123456789abcdef0123456789abcdef")
		nodes[2].Want(http.StatusNotFound, "GET", "/buckets/b/keys/X-Cartwheel-Request-Id", "")
	})
}
