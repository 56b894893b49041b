package clustertest

import (
	"net/http"
	"slices"
	"strings"
	"testing"

	"cartwheel/internal/testkit/longtest"
	"cartwheel/internal/testkit/nodetest"
	"cartwheel/node"
)

// startWithNPerZone starts n1 to n3 in the zone east and n4 to n6 in the zone west, with three replicas in each zone.
func startWithNPerZone(env *nodetest.Env) []*nodetest.Node {
	nodes := env.StartCluster(6, func(c *node.Config) { c.Zone = eastAndWest[(c.Name[1]-'1')/3] })
	env.AwaitInSync(nodes)
	nodes[0].PostChange(http.StatusAccepted, `{"n_per_zone":3}`)
	env.AwaitSettled(nodes...)
	env.AwaitInSync(nodes)
	return nodes
}

func TestReplicasAreRebuiltFromTheirOwnZone(t *testing.T) {
	longtest.LeaveToCheck(t, "it is slow and concerns only the traffic between zones")
	longtest.Heavy(t)
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := startWithNPerZone(env)
		keys, value := nodetest.NumberedKeys("k", 40), strings.Repeat("v", 75_000)
		for _, key := range keys {
			nodes[0].Put(key, value)
		}
		awaitOnAllNodes(env, nodes, keys...)
		fromWest := func(host string) (bytes int64) {
			for _, m := range nodes[3:6] {
				bytes += env.Net.BytesSent(m.Host(), host)
			}
			return bytes
		}
		// check runs a step that returns the rebuilt node, which has the given host.
		check := func(name, host string, rebuild func() *nodetest.Node) {
			before := fromWest(host)
			m := rebuild()
			env.AwaitSettled(nodes...)
			env.AwaitInSync(nodes)
			stored, _ := m.AntiEntropy.Keys()
			crossed, data := fromWest(host)-before, stored*int64(len(value))
			t.Logf("%s: %d bytes came from the other zone for %d bytes of data", name, crossed, data)
			owned := slices.DeleteFunc(slices.Clone(keys), func(key string) bool { return !m.Owns(key) })
			if crossed > data/4 || env.CountMissing(m, owned) > 0 { // Membership messages and hashes cross in any case.
				t.Errorf("the %s node was not rebuilt from its own zone", name)
			}
		}
		check("wiped", nodes[1].Host(), func() *nodetest.Node {
			for _, m := range nodes[1:3] { // One neighbour is recovering too.
				m.Stop()
				m.WipeObjects()
			}
			env.Restart(nodes, 1)
			env.Restart(nodes, 2)
			return nodes[1]
		})
		nodes[2] = env.LoseVolume(nodes[2])
		nodes[0].AwaitText("/cluster/change", `"needs":"replace"`)
		check("replaced", nodes[2].Host(), func() *nodetest.Node {
			nodes[0].Want(http.StatusAccepted, "POST", "/cluster/change/replace?member=n3", "")
			return nodes[2]
		})
		check("new", "10.0.0.7", func() *nodetest.Node {
			nodes = append(nodes, env.StartJoiner("n7", 7, func(c *node.Config) { c.Zone = "east" }))
			return nodes[6]
		})
	})
}
