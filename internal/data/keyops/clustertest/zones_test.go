package clustertest

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"cartwheel/internal/testkit/longtest"
	"cartwheel/internal/testkit/memnet"
	"cartwheel/internal/testkit/nodetest"
	"cartwheel/node"
)

// localLatency is more simulated time than any request needs within a zone, and less than any wait for another zone.
const localLatency = 20 * time.Millisecond

// startZones starts two zones of the given size. The bucket b and the type tags have six replicas and the default quorums.
func startZones(env *nodetest.Env, size int) (east, west []*nodetest.Node) {
	started := 0
	nodes := env.StartCluster(2*size, func(c *node.Config) {
		c.Zone, c.Partitions = []string{"east", "west"}[started/size], 1
		started++
	})
	nodes[0].SetProps(204, "b", `{"n_val":6}`)
	nodes[0].SetType(204, "tags", `{"n_val":6,"datatype":"set"}`)
	env.AwaitInSync(nodes)
	return nodes[:size], nodes[size:]
}

func forEachLink(east, west []*nodetest.Node, do func(from, to string)) {
	for _, e := range east {
		for _, w := range west {
			do(e.Host(), w.Host())
			do(w.Host(), e.Host())
		}
	}
}

// wantLocal sends a request with a JSON body, and checks that it has not waited for another zone.
func wantLocal(m *nodetest.Node, status int, method, path, body string, headers ...string) nodetest.Response {
	m.Env.T.Helper()
	start := time.Now()
	resp := m.Want(status, method, path, body, nodetest.WithHeaders(nodetest.AsJSON, headers...)...)
	if took := time.Since(start); took > localLatency {
		m.Env.T.Errorf("%s: %s %s took %v", m.Config.Name, method, path, took)
	}
	return resp
}

// sendEveryLocalRequest sends each kind of request to each node of a zone, and sets only r or only w.
func sendEveryLocalRequest(t *testing.T, zone []*nodetest.Node, prefix string) {
	const r, w = "?r=local_quorum", "?w=local_quorum"
	for i, m := range zone {
		other := zone[(i+1)%len(zone)]
		key, set := "/buckets/b/keys/"+prefix+m.Config.Name, "/types/tags/buckets/b/datatypes/"+prefix+m.Config.Name
		wantLocal(m, 404, "GET", key+r+"&notfound_ok=false", "")
		wantLocal(m, 404, "GET", key+r+"&notfound_ok=false&basic_quorum=true", "")
		put := wantLocal(m, 204, "PUT", key+w+"&consistency=quorum", "1", "If-None-Match", "*")
		if receipt := put.Header.Get("X-Cartwheel-Receipt"); !strings.Contains(receipt, m.Config.Zone+":2") || !strings.Contains(receipt, "st:0") {
			t.Errorf("%s: the receipt is %q", m.Config.Name, receipt)
		}
		owner := put.Header.Get("X-Cartwheel-Owner")
		if owner != "" && !slices.ContainsFunc(zone, func(n *nodetest.Node) bool { return n.Self().HTTP == owner }) {
			t.Errorf("%s sends its clients to %s in the other zone", m.Config.Name, owner)
		}
		wantLocal(other, 200, "GET", key+r+"&consistency=quorum&read_repair=before", "")
		wantLocal(m, 204, "DELETE", key+w, "")
		wantLocal(m, 204, "PUT", key+w, "2", "Idempotency-Key", "put")
		wantLocal(other, 204, "PUT", key+w, "2", "Idempotency-Key", "put", "X-Cartwheel-Attempt", "2")
		wantLocal(m, 204, "DELETE", key+"?rw=local_quorum", "", "Idempotency-Key", "delete")
		put = wantLocal(m, 200, "PUT", key+"-s"+w+"&returnbody=true&pw=3", "3", "X-Cartwheel-Session", "new")
		wantLocal(other, 200, "GET", key+"-s"+r, "", "X-Cartwheel-Session", put.Header.Get("X-Cartwheel-Session"))
		wantLocal(m, 204, "POST", set+w, `{"add_all":["x","y"]}`, "Idempotency-Key", "add")
		wantLocal(other, 204, "POST", set+w, `{"remove":"x"}`)
		nodetest.WantContains(t, wantLocal(m, 200, "GET", set+r, ""), `["y"]`)
		wantLocal(m, 204, "DELETE", strings.Replace(set, "datatypes", "keys", 1)+w, "")
	}
}

func TestLocalRequestsNeverWaitForAnotherZone(t *testing.T) {
	longtest.Heavy(t)
	for _, size := range longtest.SampleOf([]int{4}, 3) {
		nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
			east, west := startZones(env, size)
			forEachLink(east, west, func(from, to string) { env.Net.SetLink(from, to, memnet.Link{Delay: 30 * time.Millisecond}) })
			sendEveryLocalRequest(t, east, "slow")
			sendEveryLocalRequest(t, west, "slow")
			for i, m := range east {
				key := fmt.Sprint("/buckets/b/keys/each", i)
				m.Want(204, "PUT", key+"?w=each_quorum", "1", nodetest.AsJSON...)
				wantLocal(west[i], 200, "GET", key+"?r=local_quorum", "")
			}
			forEachLink(east, west, env.Net.Cut)
			sendEveryLocalRequest(t, east, "silent")
			env.AwaitDown(west, east...)
			sendEveryLocalRequest(t, west, "down")
			env.Net.HealAll()
			for _, m := range west {
				m.StopAbruptly()
			}
			sendEveryLocalRequest(t, east, "stopped")
			nodetest.WantContains(t, east[0].Want(503, "PUT", "/buckets/b/keys/k?w=each_quorum", "1", nodetest.AsJSON...), "W-value unsatisfied: 0/2")
			nodetest.WantContains(t, east[0].Want(503, "GET", "/buckets/b/keys/k?r=each_quorum", ""), "R-value unsatisfied: 0/2")
		})
	}
}

func TestCutZonesServeAndConverge(t *testing.T) {
	longtest.Heavy(t)
	for _, size := range longtest.SampleOf([]int{4}, 3) {
		nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
			east, west := startZones(env, size)
			nodes := slices.Concat(east, west)
			east[0].SetProps(204, "b", `{"r":"local_quorum","w":"local_quorum"}`)
			nodetest.WantContains(t, west[0].Want(200, "GET", "/cluster/routes", ""), `"local_quorums":true`)
			forEachLink(east, west, env.Net.Cut)
			keys := nodetest.NumberedKeys("k", 200)
			for i, key := range keys {
				wantLocal(east[i%size], 204, "PUT", "/buckets/b/keys/"+key, "1")
				wantLocal(west[i%size], 204, "PUT", "/buckets/b/keys/"+key+"?consistency=quorum", "2")
				time.Sleep(200 * time.Millisecond)
			}
			for _, m := range nodes {
				if open, hints := m.Coordinator().Stats().Open, m.Store.Hints(); open > 10 || len(hints) > 0 {
					t.Errorf("%s has accumulated %d open requests and the hints %v", m.Config.Name, open, hints)
				}
			}
			env.Net.HealAll()
			owners := env.InPreferenceOrder(nodes, "b", "k")[:6]
			for _, key := range keys {
				env.Await("both values of "+key+" on all owners", func() bool {
					return !slices.ContainsFunc(owners, func(m *nodetest.Node) bool { return len(m.LocalObject(key).Siblings) != 2 })
				})
			}
		})
	}
}

func TestZoneLevelsAreRejectedClearly(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		m := env.StartCluster(1)[0]
		for path, text := range map[string]string{
			"/buckets/b/keys/k?w=local_quorum":                  "this node has none",
			"/buckets/b/keys/k?w=each_quorum":                   "the member n1 has none",
			"/buckets/b/keys/k?pw=local_quorum":                 "only r, w, dw and rw accept local_quorum",
			"/buckets/b/keys/k?w=all&dw=local_quorum":           "cannot be combined",
			"/types/consistent/buckets/b/keys/k?w=local_quorum": "not available in a consistent bucket type",
		} {
			nodetest.WantContains(t, m.Want(400, "PUT", path, "1", nodetest.AsJSON...), text)
		}
		nodetest.WantContains(t, m.SetProps(400, "b", `{"w":"local_quorum"}`), "needs_a_zone_on_every_member")
		nodetest.WantContains(t, m.SetProps(400, "b", `{"pw":"local_quorum"}`), "not_valid_quorum")
		nodetest.WantContains(t, m.SetType(400, "t", `{"consistent":true,"r":"each_quorum"}`), "conflicts_with_consistent")
	})
}
