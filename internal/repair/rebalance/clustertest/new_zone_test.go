package clustertest

import (
	"strings"
	"testing"
	"time"

	"cartwheel/internal/testkit/nodetest"
	"cartwheel/node"
)

func TestNodeOutsideTheZonesWaitsForACommit(t *testing.T) {
	for zone, reason := range map[string]string{"": "it has no zone", "East": "no member is in its zone"} {
		t.Run("zone="+zone, func(t *testing.T) {
			nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
				nodes := env.StartDataCentres([]string{"east"})
				stray := env.StartJoiner("n4", 4, func(c *node.Config) { c.Zone = zone })
				env.Await("the node to name its reason", func() bool {
					err := stray.Ready()
					return err != nil && strings.Contains(err.Error(), reason)
				})
				nodes = append(nodes, env.StartJoiner("n5", 5, func(c *node.Config) { c.Zone = "east" }))
				env.AwaitSettled(nodes...)
				time.Sleep(30 * time.Second) // The node must not join by itself.
				if stray.Ready() == nil {
					t.Error("the node has joined")
				}
			})
		})
	}
}

func TestZoneIsNotReadyUntilItHasReplicas(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartDataCentres([]string{"east"})
		nodes[0].Put("k", "v")
		nodes[0].Want(204, "POST", "/cluster/change/pause", "")
		west := env.StartJoiner("n4", 4, func(c *node.Config) { c.Zone = "west" })
		nodes[0].AwaitText("/cluster/change", `"n4"`)
		nodes[0].PostChange(202, `{"join":["n4"],"force":true}`)
		west.AwaitText("/readyz", "holds no replicas")
		west.Want(503, "GET", "/readyz", "")
		for _, method := range []string{"GET", "PUT", "DELETE"} {
			// Clients recognize these words, and try another endpoint.
			nodetest.WantContains(t, west.Want(503, method, "/buckets/b/keys/k", "", nodetest.AsText...), "this node is not ready")
		}
		nodes[0].Want(200, "GET", "/readyz", "")
		nodes[0].Want(204, "POST", "/cluster/change/resume", "")
		env.AwaitSettled(append(nodes, west)...)
		west.Want(200, "GET", "/readyz", "")
		west.Get("k", "v")
	})
}
