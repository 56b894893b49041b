package antientropy

import (
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"cartwheel/internal/cluster"
	"cartwheel/ring"
)

func TestOwnersCopyWhenTheirZoneChanges(t *testing.T) {
	for name, test := range map[string]struct {
		change           func(members []ring.Member)
		copies, skipping bool
	}{
		"a new weight": {func(m []ring.Member) { m[1].Next = ring.Place{Weight: 2, Zone: "a"} }, false, false},
		"a new zone":   {func(m []ring.Member) { m[3].Next = ring.Place{Weight: 1, Zone: "a"} }, true, false},
		"three owners become two": {func(m []ring.Member) {
			m[1].Status, m[5].Status = ring.StatusLeaving, ring.StatusJoining
		}, true, false},
		// This is safe only because both owners have every local write, even if they once were three.
		"two owners become one": {func(m []ring.Member) {
			m[1].Status, m[5].Status = ring.StatusLeaving, ring.StatusJoining
			m[2].Zone = "b"
		}, true, true},
		"three owners become one": {func(m []ring.Member) {
			m[1].Status, m[5].Status = ring.StatusLeaving, ring.StatusJoining
			m[2].Status, m[4].Status = ring.StatusLeaving, ring.StatusJoining
		}, true, false},
	} {
		doc := ring.Document{Cluster: "c", Version: 2, Parent: fmt.Sprintf("%064d", 1), Partitions: 1, N: 3, Tokens: 16, Stage: ring.StageCopying}
		for i, zone := range "aaabbb" {
			doc.Members = append(doc.Members, ring.Member{
				UUID: fmt.Sprint("u", i), Name: fmt.Sprint("n", i), Weight: 1, Zone: string(zone), Status: ring.StatusMember,
			})
		}
		test.change(doc.Members)
		r, err := ring.New(doc)
		if err != nil {
			t.Fatal(err)
		}
		p := newPlacement(&cluster.View{Ring: r, Levels: []int{6}}, nil)
		if len(p.moving) > 0 != test.copies || len(p.skippable) > 0 != test.skipping {
			t.Errorf("%s: the node copies the partitions %v, and may skip %v", name, p.moving, p.skippable)
		}
	}
}

// Node 1 is wiped, and node 2 is the only other owner in its zone.
func TestOwnZoneNeverBlocksARebuild(t *testing.T) {
	for _, neighbour := range []string{"healthy", "down", "failing", "wiped", "full"} {
		synctest.Test(t, func(t *testing.T) {
			c := newCluster(t, 3, 4)
			doc := c.ring.Document()
			doc.Members[0].Zone, doc.Members[1].Zone, doc.Members[2].Zone = "west", "east", "east"
			var err error
			if c.ring, err = ring.New(doc); err != nil {
				t.Fatal(err)
			}
			for _, n := range c.nodes {
				view := *n.view.Load()
				view.Ring, view.Alive = c.ring, []bool{true, true, neighbour != "down"}
				n.view.Store(&view)
			}
			for i := range 100 {
				c.putOnAllOwners(nameOf("b", i), "v")
			}
			c.nodes[0].store.put(nameOf("b", 100), "only in the other zone")
			n, other := c.nodes[1], c.nodes[2]
			n.wipeStore()
			unreachable := neighbour == "down" || neighbour == "failing"
			c.setCallFailure(func(from, to string, _ cluster.Kind) error {
				if unreachable && (from == other.uuid || to == other.uuid) {
					return errors.New("unreachable")
				}
				return nil
			})
			switch neighbour {
			case "wiped":
				other.wipeStore()
			case "full":
				other.store.failMerge = func(string) error { return errors.New("full") }
			}
			c.start()
			defer c.shutdown()
			waitFor(2*time.Minute, func() bool { return n.recoveringCount() == 0 })
			if keys, recovering := len(n.store.digests()), n.recoveringCount(); keys != 101 || recovering > 0 != unreachable {
				t.Errorf("with a %s neighbour, the node has %d of 101 keys, and %d recovering partitions", neighbour, keys, recovering)
			}
		})
	}
}
