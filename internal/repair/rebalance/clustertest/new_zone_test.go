package clustertest

import (
	"strings"
	"testing"
	"time"

	"cartwheel/internal/testkit/nodetest"
	"cartwheel/node"
	"cartwheel/ring"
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
		west.AwaitText("/cluster", "this is normal while its zone is joining")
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

func TestOneReplacementDoesNotBecomeARemovedZone(t *testing.T) {
	for name, perZone := range map[string]int{"N per zone": 3, "local quorums": 0} {
		t.Run(name, func(t *testing.T) {
			nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
				nodes := env.StartDataCentres([]string{"east", "west"}, func(c *node.Config) { c.NPerZone = perZone })
				east := nodes[:3]
				for _, m := range nodes[3:] {
					m.StopAbruptly()
				}
				env.AwaitDown(east, nodes[3:]...)
				lone := env.StartJoiner("n7", 7, func(c *node.Config) { c.Zone, c.Replace = "west", "n4" })
				east[0].AwaitText("/cluster/change", `"n7"`)
				changeRing(env, `{"remove":["n4","n5","n6"],"force":true}`, east...)
				if perZone == 0 { // The node does not know the bucket properties, so it takes --replace for a mistake.
					<-lone.Exited
					nodetest.WantErrorWith(t, lone.Err, `no member named "n4"`)
					lone.Err = nil
					return
				}
				env.Await("the node to wait for a commit", func() bool {
					err := lone.Ready()
					return err != nil && strings.Contains(err.Error(), "no member is in its zone")
				})
				changeRing(env, `{"join":["n7"],"force":true}`, east[0], east[1], east[2], lone)
			})
		})
	}
}

func TestFeedOutlastsTheCancelledAdditionOfAZone(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		east := env.StartDataCentres([]string{"east"}, func(c *node.Config) { c.NPerZone = 3 })
		east[0].SetProps(204, "b", `{"changes":"1h"}`)
		env.AwaitMetadata(east)
		var polls []string
		addPolls := func() {
			for _, scope := range []string{"local", "cluster"} {
				path := "/buckets/b/changes?follow=false&scope=" + scope
				polls = append(polls, path+"&since="+nodetest.LastCursor(t, east[0].Want(200, "GET", path, "").Body))
			}
		}
		addPolls()
		east[0].Want(204, "POST", "/cluster/change/pause", "")
		east[0].Put("early", "v")
		var west []*nodetest.Node
		for i, name := range []string{"n4", "n5", "n6"} {
			west = append(west, env.StartJoiner(name, 4+i, func(c *node.Config) { c.Zone = "west" }))
		}
		east[0].AwaitText("/cluster/change", `"n4"`, `"n5"`, `"n6"`)
		east[0].PostChange(202, `{"join":["n4","n5","n6"]}`)
		env.Await("the copying", func() bool { return east[0].View().Ring.Stage() == ring.StageCopying })
		addPolls()
		east[0].Put("late", "v")
		east[0].Want(204, "POST", "/cluster/change/cancel", "")
		env.AwaitSettled(east...)
		for _, m := range west {
			awaitRemoval(m)
		}
		for _, path := range polls {
			nodetest.WantContains(t, east[1].Want(200, "GET", path, ""), `"key":"late"`)
		}
	})
}
