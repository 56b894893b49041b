package clustertest

import (
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"testing"

	"cartwheel/internal/testkit/longtest"
	"cartwheel/internal/testkit/nodetest"
)

// retryableWrite is a write with an Idempotency-Key that has succeeded once.
type retryableWrite struct {
	what, path string
	retry      func(m *nodetest.Node)
}

// wantUnchanged fails the test if retry changes the values or the context of the object at path.
func wantUnchanged(m *nodetest.Node, path, what string, retry func()) {
	m.Env.T.Helper()
	values, context := m.ReadAllReplicas(path)
	retry()
	if v, c := m.ReadAllReplicas(path); v != values || c != context {
		m.Env.T.Errorf("%s: %q became %q (context changed: %v)", what, values, v, c != context)
	}
}

// writeEachForm sends each form of idempotent write to the first node, and returns the writes for
// retrying.
func writeEachForm(nodes []*nodetest.Node, bucket string) []retryableWrite {
	env, first, keys := nodes[0].Env, nodes[0], "/buckets/"+url.PathEscape(bucket)+"/keys"
	var writes []retryableWrite
	add := func(what, path string, do func(m *nodetest.Node)) {
		do(first)
		writes = append(writes, retryableWrite{bucket + ": " + what, path, do})
	}
	put := func(name string, headers ...string) {
		path := keys + "/" + name
		add(name, path, func(m *nodetest.Node) { m.WriteIdempotent(http.StatusNoContent, "PUT", path, "one", "n", headers...) })
	}
	put("blind-put")
	put("create", "If-None-Match", "*")
	remove := func(name string, headers func(of http.Header) []string) {
		path := keys + "/" + name
		first.Want(http.StatusNoContent, "PUT", path, "one", "Content-Type", "text/plain")
		with := headers(first.Want(http.StatusOK, "GET", path, "").Header)
		add(name, path, func(m *nodetest.Node) { m.WriteIdempotent(http.StatusNoContent, "DELETE", path, "", "n", with...) })
	}
	remove("blind-delete", func(http.Header) []string { return nil })
	remove("delete-with-context", func(h http.Header) []string { return []string{"X-Riak-Vclock", h.Get("X-Riak-Vclock")} })
	remove("delete-if-match", func(h http.Header) []string { return []string{"If-Match", h.Get("ETag")} })
	chosen := ""
	add("chosen key", chosen, func(m *nodetest.Node) {
		at := m.WriteIdempotent(http.StatusCreated, "POST", keys, "one", "n").Header.Get("Location")
		if chosen == "" {
			chosen = at
		}
		if at != chosen {
			env.T.Errorf("%s: stored at %s, first at %s", bucket, at, chosen)
		}
	})
	writes[len(writes)-1].path = chosen
	first.Want(http.StatusNoContent, "PUT", keys+"/b2", "one", "Content-Type", "text/plain")
	batch := func(m *nodetest.Node) {
		const lines = `{"op":"put","key":"b1","value":"one"}` + "\n" + `{"op":"delete","key":"b2"}` + "\n"
		resp := m.Want(http.StatusOK, "POST", strings.TrimSuffix(keys, "keys")+"batch", lines, "Content-Type", "application/x-ndjson", "Idempotency-Key", "n")
		if strings.Count(resp.Body, `"status":204`) != 2 {
			env.T.Errorf("%s: %s", bucket, resp.Body)
		}
	}
	add("put of a batch", keys+"/b1", batch)
	return append(writes, retryableWrite{bucket + ": delete of a batch", keys + "/b2", batch})
}

func overwriteAll(m *nodetest.Node, writes []retryableWrite) {
	for _, one := range writes {
		m.Overwrite(one.path, "two")
	}
}

// Every node recognizes a retry, whether or not it is an owner, and whatever has happened to the
// object since. The retry gets the original response and changes nothing. In particular, a retried
// DELETE does not delete a newer value. The conditions of the write are not evaluated again.
func TestRetryAtAnyNode(t *testing.T) {
	longtest.Heavy(t)
	for _, change := range []struct {
		what string
		size int // number of nodes; with three, every node is an owner
		make func(nodes []*nodetest.Node, writes []retryableWrite)
	}{
		{"nothing", 3, func([]*nodetest.Node, []retryableWrite) {}},
		{"replaced", 3, func(nodes []*nodetest.Node, writes []retryableWrite) { overwriteAll(nodes[2], writes) }},
		{"replaced", 5, func(nodes []*nodetest.Node, writes []retryableWrite) { overwriteAll(nodes[2], writes) }},
		{"deleted", 5, func(nodes []*nodetest.Node, writes []retryableWrite) {
			for _, one := range writes {
				if resp, err := nodes[2].Request("DELETE", one.path+"?w=all", ""); err != nil || resp.Status/100 == 5 {
					t.Error(resp, err)
				}
			}
		}},
		{"replaced, one restarted", 3, func(nodes []*nodetest.Node, writes []retryableWrite) {
			overwriteAll(nodes[2], writes)
			restartNodes(nodes, nodes[0])
		}},
		{"all restarted, replaced", 3, func(nodes []*nodetest.Node, writes []retryableWrite) {
			restartNodes(nodes, slices.Clone(nodes)...)
			overwriteAll(nodes[2], writes)
		}},
	} {
		t.Run(fmt.Sprint(change.what, " of ", change.size), func(t *testing.T) {
			nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
				nodes := env.StartCluster(change.size)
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
					retry = func() { wantUnchanged(nodes[1], one.path, one.what, before) }
				}
				retry()
			})
		})
	}
}

// restartNodes stops the nodes in which, starts them again, and waits until all nodes are
// connected.
func restartNodes(all []*nodetest.Node, which ...*nodetest.Node) {
	env := all[0].Env
	for _, m := range which {
		m.Stop()
	}
	for i, m := range all {
		if slices.Contains(which, m) {
			all[i] = env.Start(m.Config)
		}
	}
	env.Await("the nodes to reconnect", func() bool { return nodetest.AllConnected(all) })
}
