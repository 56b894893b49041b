package gossip

import (
	"fmt"
	"slices"
	"testing"
)

// While a member is down, the load on the seeds must not grow with the cluster. A node that sees few members always
// tries the seeds, because it may have no other way back into the cluster.
func TestFewNodesTryTheSeeds(t *testing.T) {
	const members, rounds = 200, 1000
	for _, tc := range []struct{ up, atLeast, atMost int }{
		{1, rounds, rounds},
		{seedJoinsPerRound, rounds, rounds},
		{members - 1, 10, 120}, // 50 are expected
		{members, 0, 0},
	} {
		peers := make([]Peer, members)
		for i := range peers {
			peers[i] = Peer{UUID: fmt.Sprint(i), Peer: fmt.Sprintf("n%03d:7000", i), Alive: i < tc.up}
		}
		g := &Gossip{cfg: Config{Seeds: []string{"seed:7000"}}}
		g.peers.Store(&peers)
		tries := 0
		for range rounds {
			if slices.Contains(g.rejoinAddresses(), "seed:7000") {
				tries++
			}
		}
		if tries < tc.atLeast || tries > tc.atMost {
			t.Errorf("%d members are up: %d of %d rounds try the seed, want %d to %d", tc.up, tries, rounds, tc.atLeast, tc.atMost)
		}
	}
}
