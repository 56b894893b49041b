package clustertest

import (
	"slices"
	"testing"

	"cartwheel/internal/testkit/nodetest"
	"cartwheel/node"
)

func inTwoZones(c *node.Config) {
	c.Zone = map[bool]string{true: "east", false: "west"}[c.Name <= "n3"]
}

// The precheck of a retry reads every zone, but only the owners of the local zone count towards w.
func TestReplacedRetryCountsOnlyItsOwnZone(t *testing.T) {
	nodetest.Run(t, func(_ *testing.T, env *nodetest.Env) {
		nodes := env.StartCluster(6, nodetest.TwoPartitions, inTwoZones, func(c *node.Config) { c.NPerZone = 3 })
		env.AwaitInSync(nodes)
		nodes[0].SetProps(204, "b", `{"r":1,"w":3}`)
		nodes[0].Put("k", "before")
		env.CutApart(slices.Concat(nodes[:2], nodes[3:]), nodes[2:3])

		nodes[0].WriteIdempotent(503, "PUT", keys+"k", "first", "1")
		nodes[0].WriteIdempotent(503, "PUT", keys+"k", "second", "2")
		nodes[0].WriteIdempotent(503, "PUT", keys+"k", "first", "1")
	})
}

// N counts the whole cluster, so the first zone has three of the six owners.
func TestReplacedRetryCountsOnlyItsOwnZoneWithATotalN(t *testing.T) {
	for _, level := range []string{"pw=3", "pw=all", "dw=3", "node_confirms=3"} {
		t.Run(level, func(t *testing.T) {
			nodetest.Run(t, func(_ *testing.T, env *nodetest.Env) {
				nodes := env.StartCluster(6, nodetest.TwoPartitions, inTwoZones)
				nodes[0].SetProps(204, "b", `{"n_val":6}`)
				env.AwaitMetadata(nodes)
				env.AwaitInSync(nodes)

				path := keys + "k?w=local_quorum&" + level
				nodes[0].WriteIdempotent(204, "PUT", path, "first", "1")
				nodes[0].WriteIdempotent(204, "PUT", path, "second", "2")
				nodes[0].WriteIdempotent(204, "PUT", path, "first", "1")

				nodes[2].Stop()
				nodes[0].WriteIdempotent(503, "PUT", path, "third", "3")
				nodes[0].WriteIdempotent(503, "PUT", path, "first", "1")
			})
		})
	}
}

// The law: a replaced retry needs the same replies as a new write, so a fallback node counts for both or for neither.
func TestReplacedRetryAcceptsTheFallbackNodesOfItsWrite(t *testing.T) {
	for query, status := range map[string]int{
		"w=3":                     204,
		"w=all":                   204,
		"w=3&pw=2":                204,
		"w=3&pw=3":                503,
		"w=3&sloppy_quorum=false": 503,
	} {
		t.Run(query, func(t *testing.T) {
			nodetest.Run(t, func(_ *testing.T, env *nodetest.Env) {
				nodes := startInOrder(env, 4)
				path := keys + "k?" + query
				nodes[0].WriteIdempotent(204, "PUT", path, "first", "1")
				nodes[0].WriteIdempotent(204, "PUT", path, "second", "2")
				nodes[2].Stop()

				nodes[0].WriteIdempotent(status, "PUT", path, "third", "3")
				nodes[0].WriteIdempotent(status, "PUT", path, "first", "1")
				nodes[1].Get("k", "third")
			})
		})
	}
}
