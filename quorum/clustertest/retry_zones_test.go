package clustertest

import (
	"slices"
	"strings"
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

// A read never repairs a fallback node, so its reply would stand for a copy that does not exist.
func TestReplacedRetryCountsNoFallbackNode(t *testing.T) {
	for query, ownersUp := range map[string]int{"": 1, "w=2": 1, "w=3": 2, "w=all": 2, "dw=3": 2, "node_confirms=3": 2} {
		t.Run(query, func(t *testing.T) {
			nodetest.Run(t, func(_ *testing.T, env *nodetest.Env) {
				nodes := startInOrder(env, 5)
				nodes[0].Put("k", "before")
				context := nodes[0].Want(200, "GET", keys+"k", "").Header.Get("X-Cartwheel-Context")
				headers := []string{"Content-Type", "text/plain", "Idempotency-Key", "1", "X-Cartwheel-Context", context}

				path := keys + "k?" + query
				nodes[0].Want(204, "PUT", path, "first", headers...)
				nodes[0].WriteIdempotent(204, "PUT", path, "second", "2")
				nodes[0].Want(204, "PUT", path, "first", headers...)

				for _, owner := range nodes[ownersUp:3] {
					owner.Stop()
				}
				nodes[0].Want(503, "PUT", path, "first", headers...)
			})
		})
	}
}

// With four zones and three owners, one zone has no owner, which each_quorum would refuse.
func TestReplacedLocalRetryNeedsNoOtherZone(t *testing.T) {
	nodetest.Run(t, func(_ *testing.T, env *nodetest.Env) {
		nodes := startInOrder(env, 4, func(c *node.Config) { c.Zone = c.Name })
		nodes[0].Put("k", "before")
		context := nodes[0].Want(200, "GET", keys+"k", "").Header.Get("X-Cartwheel-Context")
		headers := []string{"Content-Type", "text/plain", "Idempotency-Key", "1", "X-Cartwheel-Context", context}

		const path = keys + "k?w=local_quorum&r=quorum"
		nodes[0].Want(204, "PUT", path, "first", headers...)
		nodes[0].WriteIdempotent(204, "PUT", keys+"k", "second", "2")
		nodes[0].Want(204, "PUT", path, "first", headers...)

		nodes[2].Stop()
		nodes[0].Want(204, "PUT", path, "first", headers...)
		nodes[0].Get("k", "second")
	})
}

// Without an attempt number, the only reason for the precheck is the condition, so it reads with r=1.
func TestReplacedRetryOfAConditionalWriteNeedsItsQuorum(t *testing.T) {
	nodetest.Run(t, func(_ *testing.T, env *nodetest.Env) {
		nodes := startInOrder(env, 3)
		const path = "/buckets/b/keys/k?r=1"
		headers := []string{"Content-Type", "text/plain", "If-None-Match", "*", "X-Cartwheel-Request-Id", strings.Repeat("a", 32)}

		env.CutApart(nodes[:1], nodes[1:])
		env.AwaitDown(nodes[:1], nodes[1:]...)
		nodes[0].Want(204, "PUT", path+"&w=1", "milk", headers...)
		nodes[0].Want(204, "PUT", keys+"k?r=1&w=1", "eggs", nodetest.AsText...)

		nodes[0].Want(503, "PUT", path, "milk", headers...)
	})
}
