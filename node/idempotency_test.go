package node

import (
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"testing"
)

// retryableWrite is a write with an Idempotency-Key that has succeeded once.
type retryableWrite struct {
	what, path string
	retry      func(m *testNode)
}

// writeIdempotent sends a write with an Idempotency-Key, and checks the status.
func (m *testNode) writeIdempotent(status int, method, path, body, idempotencyKey string, headers ...string) response {
	m.env.t.Helper()
	return m.want(status, method, path, body, append(headers, "Content-Type", "text/plain", "Idempotency-Key", idempotencyKey)...)
}

// wantUnchanged fails the test if retry changes the values or the context of the object at path.
func (m *testNode) wantUnchanged(path, what string, retry func()) {
	m.env.t.Helper()
	values, context := m.readAllReplicas(path)
	retry()
	if v, c := m.readAllReplicas(path); v != values || c != context {
		m.env.t.Errorf("%s: %q became %q (context changed: %v)", what, values, v, c != context)
	}
}

// writeEachForm sends each form of idempotent write to the first node, and returns the writes for
// retrying.
func writeEachForm(nodes []*testNode, bucket string) []retryableWrite {
	env, first, keys := nodes[0].env, nodes[0], "/buckets/"+url.PathEscape(bucket)+"/keys"
	var writes []retryableWrite
	add := func(what, path string, do func(m *testNode)) {
		do(first)
		writes = append(writes, retryableWrite{bucket + ": " + what, path, do})
	}
	put := func(name string, headers ...string) {
		path := keys + "/" + name
		add(name, path, func(m *testNode) { m.writeIdempotent(http.StatusNoContent, "PUT", path, "one", "n", headers...) })
	}
	put("blind-put")
	put("create", "If-None-Match", "*")
	remove := func(name string, headers func(of http.Header) []string) {
		path := keys + "/" + name
		first.want(http.StatusNoContent, "PUT", path, "one", "Content-Type", "text/plain")
		with := headers(first.want(http.StatusOK, "GET", path, "").header)
		add(name, path, func(m *testNode) { m.writeIdempotent(http.StatusNoContent, "DELETE", path, "", "n", with...) })
	}
	remove("blind-delete", func(http.Header) []string { return nil })
	remove("delete-with-context", func(h http.Header) []string { return []string{"X-Riak-Vclock", h.Get("X-Riak-Vclock")} })
	remove("delete-if-match", func(h http.Header) []string { return []string{"If-Match", h.Get("ETag")} })
	chosen := ""
	add("chosen key", chosen, func(m *testNode) {
		at := m.writeIdempotent(http.StatusCreated, "POST", keys, "one", "n").header.Get("Location")
		if chosen == "" {
			chosen = at
		}
		if at != chosen {
			env.t.Errorf("%s: stored at %s, first at %s", bucket, at, chosen)
		}
	})
	writes[len(writes)-1].path = chosen
	first.want(http.StatusNoContent, "PUT", keys+"/b2", "one", "Content-Type", "text/plain")
	batch := func(m *testNode) {
		const lines = `{"op":"put","key":"b1","value":"one"}` + "\n" + `{"op":"delete","key":"b2"}` + "\n"
		resp := m.want(http.StatusOK, "POST", strings.TrimSuffix(keys, "keys")+"batch", lines, "Content-Type", "application/x-ndjson", "Idempotency-Key", "n")
		if strings.Count(resp.body, `"status":204`) != 2 {
			env.t.Errorf("%s: %s", bucket, resp.body)
		}
	}
	add("put of a batch", keys+"/b1", batch)
	return append(writes, retryableWrite{bucket + ": delete of a batch", keys + "/b2", batch})
}

func overwriteAll(m *testNode, writes []retryableWrite) {
	for _, one := range writes {
		m.overwrite(one.path, "two")
	}
}

// Every node recognizes a retry, whether or not it is an owner, and whatever has happened to the
// object since. The retry gets the original response and changes nothing. In particular, a retried
// DELETE does not delete a newer value. The conditions of the write are not evaluated again.
func TestRetryAtAnyNode(t *testing.T) {
	for _, change := range []struct {
		what string
		size int // number of nodes; with three, every node is an owner
		make func(nodes []*testNode, writes []retryableWrite)
	}{
		{"nothing", 3, func([]*testNode, []retryableWrite) {}},
		{"replaced", 3, func(nodes []*testNode, writes []retryableWrite) { overwriteAll(nodes[2], writes) }},
		{"replaced", 5, func(nodes []*testNode, writes []retryableWrite) { overwriteAll(nodes[2], writes) }},
		{"deleted", 5, func(nodes []*testNode, writes []retryableWrite) {
			for _, one := range writes {
				if resp, err := nodes[2].request("DELETE", one.path+"?w=all", ""); err != nil || resp.status/100 == 5 {
					t.Error(resp, err)
				}
			}
		}},
		{"replaced, one restarted", 3, func(nodes []*testNode, writes []retryableWrite) {
			overwriteAll(nodes[2], writes)
			restartNodes(nodes, nodes[0])
		}},
		{"all restarted, replaced", 3, func(nodes []*testNode, writes []retryableWrite) {
			restartNodes(nodes, slices.Clone(nodes)...)
			overwriteAll(nodes[2], writes)
		}},
	} {
		t.Run(fmt.Sprint(change.what, " of ", change.size), func(t *testing.T) {
			withTestEnv(t, func(t *testing.T, env *testEnv) {
				nodes := env.startCluster(change.size)
				writes := writeEachForm(nodes, change.what)
				change.make(nodes, writes)
				retry := func() {
					for _, one := range writes {
						for _, m := range slices.Backward(nodes) {
							one.retry(m)
						}
					}
				}
				for _, one := range writes { // Nest the checks, because the lines of a batch are retried together.
					before := retry
					retry = func() { nodes[1].wantUnchanged(one.path, one.what, before) }
				}
				retry()
			})
		})
	}
}
