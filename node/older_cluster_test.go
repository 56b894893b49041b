package node

import (
	"errors"
	"testing"

	"cartwheel/gossip"
	"cartwheel/internal/cluster"
)

func TestOlderMemberStopsAJoiningNode(t *testing.T) {
	self := gossip.Peer{UUID: "self", Alive: true}
	older := gossip.Peer{UUID: "older", TooOld: true}
	up := gossip.Peer{UUID: "up", Alive: true}
	down := gossip.Peer{UUID: "down"}

	for _, c := range []struct {
		name  string
		peers []gossip.Peer
		stops bool
	}{
		{"gossip has reported nobody yet", []gossip.Peer{self, down}, false},
		{"the only member is too old", []gossip.Peer{older, self}, true},
		{"the other member is down", []gossip.Peer{self, down, older}, true},
		{"another member is up", []gossip.Peer{self, older, up}, true},
		{"no member is too old", []gossip.Peer{self, down, up}, false},
	} {
		err := checkClusterRelease(cluster.Node{UUID: self.UUID}, c.peers)
		if errors.Is(err, errOlderCluster) != c.stops {
			t.Errorf("%s: got %v", c.name, err)
		}
	}
}
