package clustertest

import (
	"fmt"
	"strings"
	"testing"

	"cartwheel/internal/testkit/nodetest"
	"cartwheel/node"
	"cartwheel/ring"
	"cartwheel/vclock"
)

const (
	agedPath      = "/v1/buckets/b/keys/k"
	contextHeader = "X-Cartwheel-Context"
)

var agedKey = ring.Key{Type: ring.DefaultType, Bucket: "b", Key: "k"}

func withContextOf(r nodetest.Response) []string {
	return nodetest.WithHeaders(asJSON, contextHeader, r.Header.Get(contextHeader))
}

// startAged starts a cluster, ages agedKey, and returns the nodes in its preference order.
func startAged(env *nodetest.Env, count int) []*nodetest.Node {
	nodes := env.InPreferenceOrder(env.StartCluster(count, func(c *node.Config) { c.Partitions = 1 }), "b", "k")
	env.AwaitInSync(nodes)
	ageKey(env, nodes, agedKey, 1200, overwrite)
	return nodes
}

func TestHeadersOfAPlainKeyStaySmall(t *testing.T) {
	for _, allowMult := range []bool{true, false} {
		nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
			nodes := env.StartCluster(4, nodetest.TwoPartitions)
			nodes[0].SetProps(204, "b", fmt.Sprintf(`{"allow_mult":%t}`, allowMult))

			for i := range 40 {
				m := nodes[i%len(nodes)]
				ageKey(env, nodes, agedKey, 10+i, overwrite)

				read := m.Want(200, "GET", agedPath, "", "X-Cartwheel-Session", "new")
				put := m.Want(200, "PUT", agedPath+"?w=all&returnbody=true", fmt.Sprint(i), withContextOf(read)...)
				deleted := m.Want(204, "DELETE", agedPath+"?w=all", "", contextHeader, put.Header.Get(contextHeader))
				missing := m.Want(404, "GET", agedPath, "")

				for _, r := range []nodetest.Response{read, put, deleted, missing} {
					if size := headerBytes(t, r); size > nginxLimit || warns(r) {
						t.Fatalf("in round %d, the headers have %d bytes, and the warning %q", i, size, r.Header.Get("X-Cartwheel-Warning"))
					}
				}
			}
			wantReported(t, nodes, "")
		})
	}
}

func TestShortContextKeepsAConcurrentWrite(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := startAged(env, 4)
		read := nodes[0].Want(200, "GET", agedPath, "")
		nodes[1].Want(204, "PUT", agedPath+"?w=all", "111", withContextOf(read)...)
		nodes[3].Want(204, "PUT", agedPath+"?w=all", "222", withContextOf(read)...)

		if siblings := nodes[2].LocalObject("k").Siblings; len(siblings) != 2 || siblings[0].Value[0]+siblings[1].Value[0] != '1'+'2' {
			t.Errorf("the siblings are %+v", siblings)
		}

		both := nodes[2].Want(409, "GET", agedPath, "")
		nodes[2].Want(200, "PUT", agedPath+"?returnbody=true", "333", withContextOf(both)...)
	})
}

// replaceOn replaces the value of agedKey on one node only, and returns the response of a read there.
func replaceOn(env *nodetest.Env, m *nodetest.Node) nodetest.Response {
	replaced := overwrite(vclock.Record{Object: m.LocalObject("k")}, vclock.NewActors(1<<40))
	env.StoreObject(agedKey, replaced.Object, m)
	return m.Want(200, "GET", agedPath+"?r=1", "")
}

// The short context does not name the value that the second owner still has.
func TestStaleOwnerCompletesAShortContext(t *testing.T) {
	for _, method := range []string{"PUT", "DELETE"} {
		for receiver := 1; receiver < 4; receiver++ {
			nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
				nodes := startAged(env, 4)
				nodetest.PauseRepair(nodes, true)
				read := replaceOn(env, nodes[0])

				body := map[string]string{"PUT": "1"}[method]
				nodes[receiver].Want(204, method, agedPath+"?w=all", body, withContextOf(read)...)
				for _, owner := range nodes[:3] {
					if siblings := owner.LocalObject("k").Siblings; len(siblings) != 1 || string(siblings[0].Value) != body {
						t.Errorf("after a %s at node %d, the siblings are %+v", method, receiver, siblings)
					}
				}
			})
		}
	}
}

func TestEveryKindOfWriteCompletesAShortContext(t *testing.T) {
	put := func(query string, header func(read nodetest.Response) []string) func(*nodetest.Node, nodetest.Response) {
		return func(m *nodetest.Node, read nodetest.Response) {
			m.Want(204, "PUT", agedPath+query, "1", nodetest.WithHeaders(withContextOf(read), header(read)...)...)
		}
	}
	none := func(nodetest.Response) []string { return nil }

	for name, write := range map[string]func(m *nodetest.Node, read nodetest.Response){
		"one replica": put("?consistency=eventual", none),
		"all owners":  put("?pw=all", none),
		"a session": put("", func(r nodetest.Response) []string {
			return []string{"X-Cartwheel-Session", r.Header.Get(contextHeader)}
		}),
		"a retry": put("", func(nodetest.Response) []string { return []string{"Idempotency-Key", "a"} }),
		"a batch": func(m *nodetest.Node, read nodetest.Response) {
			line := fmt.Sprintf(`{"op":"put","key":"k","json":1,"context":%q}`, read.Header.Get(contextHeader))
			m.Want(200, "POST", "/v1/buckets/b/batch", line, "Content-Type", "application/x-ndjson")
		},
		"Riak's condition": func(m *nodetest.Node, read nodetest.Response) {
			context := read.Header.Get(contextHeader)
			m.Want(204, "PUT", "/buckets/b/keys/k?r=all", "1", nodetest.WithHeaders(asJSON, "X-Riak-Vclock", context, "X-Riak-If-Not-Modified", context)...)
		},
	} {
		t.Run(name, func(t *testing.T) {
			nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
				nodes := startAged(env, 3)
				nodetest.PauseRepair(nodes, true)
				write(nodes[2], replaceOn(env, nodes[0]))

				if siblings := nodes[2].LocalObject("k").Siblings; len(siblings) != 1 || string(siblings[0].Value) != "1" {
					t.Errorf("the siblings are %+v", siblings)
				}
			})
		})
	}
}

func TestShortContextNeedsAReplicaWithItsValues(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := startAged(env, 5)
		nodetest.PauseRepair(nodes, true)
		known := nodes[1].Want(200, "GET", agedPath, "")
		unknown := replaceOn(env, nodes[0])

		wantRefused := func(m *nodetest.Node, read nodetest.Response) {
			t.Helper()
			if got := m.Want(503, "PUT", agedPath, "1", withContextOf(read)...); !strings.Contains(got.Body, "read the key again") {
				t.Errorf("%s responds with %s", m.Config.Name, got.Body)
			}
		}

		nodes[0].Stop()
		env.AwaitDown(nodes[1:], nodes[0])
		wantRefused(nodes[1], unknown)
		wantRefused(nodes[3], unknown)
		nodes[1].Want(200, "GET", agedPath+"?r=2", "")

		nodes[1].Stop()
		nodes[2].Stop()
		env.AwaitDown(nodes[3:], nodes[:3]...)
		wantRefused(nodes[3], known)

		// One owner with the values is enough.
		env.Restart(nodes, 1)
		env.AwaitUp(nodes[1], nodes[3], nodes[4])
		nodes[3].Want(204, "PUT", agedPath, "2", withContextOf(known)...)
	})
}

func TestShortContextOfAReapedKey(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartCluster(3, nodetest.TwoPartitions, nodetest.FastReaping)
		ageKey(env, nodes, agedKey, 300, overwrite)
		read := nodes[0].Want(200, "GET", agedPath, "")
		nodes[0].Delete("k")
		env.AwaitReaped(nodes, "k")

		nodes[1].Want(200, "PUT", agedPath+"?returnbody=true", "1", withContextOf(read)...)
	})
}
