package node_test

import (
	"slices"
	"testing"
	"time"

	"cartwheel/gossip"
	"cartwheel/internal/cluster"
	"cartwheel/internal/testkit/nodetest"
	"cartwheel/node"
)

// Writes add request markers to vector clocks, unless a member that is up runs version 0.1.0, which
// would never remove them.
func TestRequestMarkersRequireSupportOnAllLiveMembers(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartCluster(3)
		env.Await("all nodes to support request markers", func() bool {
			for _, n := range nodes {
				if !n.View().Supports(cluster.CapRequestMarkers) {
					return false
				}
			}
			return true
		})
	})
	for _, tc := range []struct {
		peers []gossip.Peer
		want  bool
	}{
		{[]gossip.Peer{{UUID: "self", Alive: true}, {UUID: "new", Alive: true, Life: 7}}, false},
		{[]gossip.Peer{{UUID: "self", Alive: true}, {UUID: "old", Alive: true}}, true},
		{[]gossip.Peer{{UUID: "self", Alive: true}, {UUID: "old"}}, false},
	} {
		if got := node.UnsupportedCapabilities(tc.peers, "self").Has(cluster.CapRequestMarkers); got != tc.want {
			t.Errorf("%+v: %v", tc.peers, got)
		}
	}
}

// A restarted node learns from gossip which version its peers run. It must not serve a client before that.
func TestRestartedNodeHoldsRequestsUntilGossipHasJoined(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartCluster(3)
		nodes[0].Stop()
		env.Restart(nodes, 0)
		for nodes[0].Ready() != nil {
			time.Sleep(50 * time.Microsecond) // This is shorter than a network delay, so gossip cannot have joined yet.
		}
		nodes[0].PropSync.Set() // Every client request starts with this call.
		if alive := nodes[0].View().Alive; slices.Contains(alive, false) {
			t.Errorf("a request was admitted while the members that are up were %v", alive)
		}
	})
}
