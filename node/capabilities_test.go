package node

import (
	"slices"
	"testing"
	"time"

	"cartwheel/gossip"
	"cartwheel/internal/cluster"
)

// Writes add request markers to vector clocks, unless a member that is up runs version 0.1.0, which
// would never remove them.
func TestRequestMarkersRequireSupportOnAllLiveMembers(t *testing.T) {
	withTestEnv(t, func(t *testing.T, env *testEnv) {
		nodes := env.startCluster(3)
		env.await("all nodes to support request markers", func() bool {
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
		if got := unsupportedCapabilities(tc.peers, "self").Has(cluster.CapRequestMarkers); got != tc.want {
			t.Errorf("%+v: %v", tc.peers, got)
		}
	}
}

// A restarted node learns from gossip which version its peers run. It must not serve a client before that.
func TestRestartedNodeHoldsRequestsUntilGossipHasJoined(t *testing.T) {
	withTestEnv(t, func(t *testing.T, env *testEnv) {
		nodes := env.startCluster(3)
		nodes[0].stop()
		env.restart(nodes, 0)
		for nodes[0].Ready() != nil {
			time.Sleep(50 * time.Microsecond) // This is shorter than a network delay, so gossip cannot have joined yet.
		}
		nodes[0].propSync.Set() // Every client request starts with this call.
		if alive := nodes[0].View().Alive; slices.Contains(alive, false) {
			t.Errorf("a request was admitted while the members that are up were %v", alive)
		}
	})
}
