package feed

import (
	"reflect"
	"testing"

	"cartwheel/ring"
)

// twoZones returns a ring in which members 0 to 2 are in the zone west, and the others in east. Member 6 replaces member 3, and
// member 7 replaces member 4.
func twoZones(t *testing.T, version uint64, members ...int) *ring.Ring {
	return newRing(t, version, members, func(d *ring.Document) {
		d.Replication = ring.Replication{N: 3, PerZone: true}
		for i, m := range members {
			if d.Members[i].Zone = []string{"west", "east"}[min(1, m/3)]; m >= 6 {
				d.Stage, d.Members[i].Status, d.Members[i-3].Status = ring.StageCopying, ring.StatusJoining, ring.StatusLeaving
			}
		}
	})
}

func TestCopiesAreLoggedIfMostOwnersOfAZoneLeave(t *testing.T) {
	for want, r := range map[bool]*ring.Ring{false: twoZones(t, 2, 0, 1, 2, 3, 4, 5, 6), true: twoZones(t, 2, 0, 1, 2, 3, 4, 5, 6, 7)} {
		if self, _ := r.Index(uuidOf(6)); mayCopyUnloggedWrites(r, self, 0, 3) != want {
			t.Errorf("with %d members, the result is not %v", len(r.Members()), want)
		}
	}
}

func TestLocalCursorForgetsLossesWithoutOtherZones(t *testing.T) {
	r := twoZones(t, 2, 0, 1, 2, 3, 4, 5)
	c := newCursor(r)
	c.restrictTo(r, "east")
	responses := make([]*pollResponse, len(c.positions))
	for i, p := range c.positions {
		if !p.foreign {
			responses[i] = &pollResponse{log: 1, ringVersion: 2, now: 1, comparedSince: 2}
			c.start(p.member, responses[i])
		}
	}
	c.markLost(c.find(idOf(uuidOf(3))))
	if decoded, err := cursorBinding(1).decode(cursorBinding(1).encode(c)); err != nil || !reflect.DeepEqual(decoded, c) || c.losses() != 1 {
		t.Fatalf("%+v was decoded as %+v: %v", c, decoded, err)
	}
	c.observeRepair(responses)
	c.observeRepair(responses)
	if c.forgetLosses(); c.losses() != 0 {
		t.Errorf("the cursor still has %d losses", c.losses())
	}
}

func TestOldCursorAllowsForALowerNInBetween(t *testing.T) {
	for version, want := range map[uint64]int{7: 3, 8: 1} {
		c := newCursor(twoZones(t, 2, 0, 1, 2))
		c.updateOwners(3)
		if c.updateMembers(twoZones(t, version, 0, 1, 2), nil); c.fewestOwners != want {
			t.Errorf("at version %d, the cursor counts %d owners, want %d", version, c.fewestOwners, want)
		}
	}
}
