package clustertest

import (
	"slices"
	"testing"

	"cartwheel/internal/testkit/nodetest"
	"cartwheel/node"
)

// The precheck of a retry reads every zone, but only the owners of the local zone count towards w.
func TestReplacedRetryCountsOnlyItsOwnZone(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartCluster(6, nodetest.TwoPartitions, func(c *node.Config) {
			c.NPerZone = 3
			c.Zone = map[bool]string{true: "east", false: "west"}[c.Name <= "n3"]
		})
		env.AwaitInSync(nodes)
		nodes[0].SetProps(204, "b", `{"r":1,"w":3}`)
		nodes[0].Put("k", "before")
		env.CutApart(slices.Concat(nodes[:2], nodes[3:]), nodes[2:3])

		nodes[0].WriteIdempotent(503, "PUT", keys+"k", "first", "1")
		nodes[0].WriteIdempotent(503, "PUT", keys+"k", "second", "2")
		retry := nodes[0].WriteIdempotent(204, "PUT", keys+"k", "first", "1")

		nodes[2].Get("k", "before")
		nodetest.WantContains(t, retry, "fewer owners than w")
	})
}
