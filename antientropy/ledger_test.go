package antientropy

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"cartwheel/internal/cluster"
)

// mustExchange runs a session with each of the peers, which must verify all shared partitions.
func (n *fakeNode) mustExchange(peers ...*fakeNode) {
	n.c.t.Helper()
	for _, peer := range peers {
		if err := n.manager().Exchange(n.c.t.Context(), peer.uuid); err != nil {
			n.c.t.Fatal(err)
		}
	}
}

// beforeNextCall runs an event once, just before the next request of the given kind is served.
func (c *fakeCluster) beforeNextCall(kind cluster.Kind, event func()) {
	c.setCallFailure(func(_, _ string, got cluster.Kind) error {
		if got == kind {
			c.fail = nil
			event()
		}
		return nil
	})
}

// A proof lists what a session has established about the only partition of two nodes.
type proof struct {
	succeeded, verified, compared, clean, recovered bool
}

var (
	provesNothing  = proof{}
	provesReceived = proof{recovered: true}
	provesEqual    = proof{succeeded: true, verified: true, compared: true, clean: true, recovered: true}
)

// proveWith marks the only partition as recovering and as needing repair, and runs a session.
func (n *fakeNode) proveWith(peer *fakeNode) proof {
	m := n.manager()
	m.recovery.setLost(0) // This keeps the trees.
	m.MarkDirty(peer.uuid, 0)

	err := m.Exchange(n.c.t.Context(), peer.uuid)
	status := m.Status()
	return proof{
		succeeded: err == nil,
		verified:  status.Never == 0,
		compared:  !m.ComparedSince().IsZero(),
		clean:     len(status.Dirty) == 0,
		recovered: !m.IsRecovering(0),
	}
}

// refuseKey makes a store refuse the merges of one key.
func (s *fakeStore) refuseKey(refused string) {
	s.failMerge = func(name string) error {
		if name == refused {
			return &cluster.RefusedError{Failed: 1, Text: "the store refuses the key"}
		}
		return nil
	}
}

func TestPartitionIsVerifiedOnlyIfAllItsTreesAre(t *testing.T) {
	for _, bucket := range []string{"n2", "n3", "n4"} {
		for refuser, want := range []proof{provesNothing, provesReceived} {
			synctest.Test(t, func(t *testing.T) {
				c := newCluster(t, 2, 1, 2, 3, 4)
				a, b := c.nodes[0], c.nodes[1]
				for i := range 2 {
					c.nodes[1-refuser].store.put(nameOf(bucket, i), "v")
				}
				c.buildTrees()

				c.nodes[refuser].store.refuseKey(nameOf(bucket, 0))
				if got := a.proveWith(b); got != want {
					t.Errorf("node %d refuses a key of bucket %s: got %+v, want %+v", refuser, bucket, got, want)
				}

				c.nodes[refuser].store.failMerge = nil
				if got := a.proveWith(b); got != provesEqual {
					t.Errorf("after the repair of bucket %s: got %+v", bucket, got)
				}
			})
		}
	}
}

func TestSessionProvesNothingIfItsTreesTurnOutWrong(t *testing.T) {
	for name, discover := range map[string]func(*fakeNode){
		"the trees are discarded": func(n *fakeNode) { n.manager().trees.localPartition(0).invalidateTrees() },
		"a scan replaces the trees": func(n *fakeNode) {
			n.manager().Rebuild()
			n.buildTrees()
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			c := newCluster(t, 2, 1)
			a, b := c.nodes[0], c.nodes[1]
			c.putOnAllOwners(nameOf("b", 0), "v")
			c.buildTrees()
			clear(a.store.objects[0])

			c.beforeNextCall(cluster.KindEndSession, func() { discover(a) })
			if got := a.proveWith(b); got != provesNothing {
				t.Errorf("%s: got %+v", name, got)
			}
		})
	}
}

func TestSessionThatOverlapsALivenessChangeVerifiesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, 1)
		c.buildTrees()
		c.beforeNextCall(cluster.KindEndSession, func() { c.setLiveness(true, 2) })

		c.nodes[0].mustExchange(c.nodes[1])
		if status := c.nodes[0].manager().Status(); status.Never != 2 {
			t.Errorf("a replica counts as verified: %+v", status.Verified)
		}
	})
}

func TestNothingIsVerifiedBeforeAnyMemberWasUp(t *testing.T) {
	c := newCluster(t, 2, 1)
	c.nodes[0].resetManager()

	if c.nodes[0].manager().ledger.isVerified(replicaID{"node-1", 0}) {
		t.Error("a replica counts as verified without a session")
	}
}

// The change feed relies on every write from before that time having reached this node.
func TestComparedSinceIsTheStartOfTheOldestSession(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, 2)
		n := c.nodes[0]
		n.store.put(nameOf("b", 0), "v") // The difference makes the first sessions take time.
		c.buildTrees()
		want := func(when string, since time.Time) {
			t.Helper()
			if got := n.manager().ComparedSince(); !got.Equal(since) {
				t.Errorf("%s: got %v, want %v", when, got, since)
			}
		}

		first := time.Now()
		n.mustExchange(c.nodes[1])
		want("after a session with one owner", time.Time{})

		second := time.Now()
		n.mustExchange(c.nodes[2])
		want("after sessions with both owners", first)

		if err := n.manager().runSession(t.Context(), "node-1", []uint16{0}); err != nil {
			t.Fatal(err)
		}
		want("after comparing one partition again", first)

		n.mustExchange(c.nodes[1])
		want("after comparing both partitions again", second)
	})
}

func TestRenewedDirtyMarkOutlastsTheRunningSession(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 2, 1)
		a, b := c.nodes[0], c.nodes[1]
		c.buildTrees()
		c.beforeNextCall(cluster.KindEndSession, func() { a.manager().MarkDirty(b.uuid, 0) })

		if a.proveWith(b).clean {
			t.Error("the session has cleared a mark that was renewed after the comparison")
		}
	})
}

func TestDirtyMarksAreForwardedUntilAnOwnerHasTheLatest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 8, 32)
		m := c.nodes[0].manager()
		p := m.currentPlacement()
		markAll := func() {
			for partition := range uint16(c.ring.Partitions()) {
				m.MarkDirty(p.otherOwners(partition)[0], partition)
			}
		}
		forward := func() (hasSent bool) {
			to, marks := m.ledger.marksToForward(p, p.isUp)
			if marks == nil {
				return false
			}
			if err := m.sendMarks(t.Context(), p, to, marks); err != nil {
				t.Fatal(err)
			}
			return true
		}

		markAll()
		all := m.Status().Dirty
		c.beforeNextCall(cluster.KindDirty, markAll)
		forward()
		if left := len(m.Status().Dirty); left != len(all) {
			t.Errorf("%d of %d marks are left, although all were renewed in flight", left, len(all))
		}

		for forward() {
		}
		if left := len(m.Status().Dirty); left != len(p.owned) {
			t.Errorf("%d marks are left, want those of the %d owned partitions", left, len(p.owned))
		}
		for _, mark := range all {
			hasMark := func(owner int) bool { return slices.Contains(c.nodes[owner].manager().Status().Dirty, mark) }
			if !slices.ContainsFunc(p.ownerIndices(mark.Partition), hasMark) {
				t.Errorf("no owner has the mark %+v", mark)
			}
		}
	})
}

func TestDirtyMarkIsDeletedOnceNoSessionCanClearIt(t *testing.T) {
	nodes := newCluster(t, 3, 1).byPreference()
	n := nodes[0]
	m := n.manager()
	m.MarkDirty(n.uuid, 0)

	n.c.nVals = []int{2}
	n.c.setLiveness(true)
	p := m.syncWithRing()
	m.ledger.marksToForward(p, p.isUp)
	if dirty := m.Status().Dirty; len(dirty) != 1 || dirty[0].Member != nodes[1].uuid {
		t.Errorf("the marks are %v, want only that of the remaining owner", dirty)
	}
}
