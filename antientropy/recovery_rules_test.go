package antientropy

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"cartwheel/vclock"
)

// dataLosses are the ways in which a node loses a key of partition 0, and learns of it.
var dataLosses = map[string]func(n *fakeNode, name string){
	"partition lost": func(n *fakeNode, name string) {
		delete(n.store.objects[0], name)
		n.manager().MarkRecovering(0)
	},
	"store lost": func(n *fakeNode, name string) {
		delete(n.store.objects[0], name)
		n.manager().MarkAllRecovering()
	},
	"a read finds corruption": func(n *fakeNode, name string) {
		n.store.corruptRecord(name)
		n.manager().MarkCorrupt(0, name)
	},
	"a scan finds corruption": func(n *fakeNode, name string) {
		n.store.onCorrupt = func(uint16, string) {}
		n.store.corruptRecord(name)
		n.manager().Rebuild()
		n.buildTrees()
	},
}

// wantLost checks the reads, the votes and the persisted mark of partition 0.
func (n *fakeNode) wantLost(when string, want bool) {
	n.c.t.Helper()
	m := n.manager()
	m.recovery.clearRecovered(m.syncWithRing())

	got := []bool{m.IsRecovering(0), m.MayHaveLostData(0), m.Awaits(0), slices.Contains(n.reportedRecovering, 0)}
	if slices.Contains(got, !want) {
		n.c.t.Errorf("%s: recovering, lost, awaited and persisted are %v, want all %v", when, got, want)
	}
}

// raiseDueFloors runs a floor job if one is due.
func (n *fakeNode) raiseDueFloors() {
	m := n.manager()
	p := m.syncWithRing()
	m.floors.resetBackoff()
	if j, ok := m.floors.nextFloorJob(p, time.Now()); ok {
		m.floors.runFloorJob(n.c.t.Context(), p, j)
	}
}

// unwritableFloors reaches all members, but cannot store this node's floor.
type unwritableFloors struct{ fakeFloors }

func (*unwritableFloors) RaiseOwnFloor(_ context.Context, members []string, _ uint64) (uint64, []string, error) {
	return 0, members, errInjected
}

func (*unwritableFloors) RaiseFloors(_ context.Context, members []string, _ uint64) ([]string, error) {
	return members, errInjected
}

// The last owner stays down for a while, and shares only the tree for the highest n_val.
func TestEveryLossNeedsNewSessionsWithAllOwners(t *testing.T) {
	for loss, lose := range dataLosses {
		t.Run(loss, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := newCluster(t, 3, 1, 2, 3)
				owners := c.ring.Preference(0)
				n, second, last := c.nodes[owners[0]], c.nodes[owners[1]], c.nodes[owners[2]]
				name := nameOf("b", 0)
				c.putOnAllOwners(name, "v")
				c.buildTrees()
				n.mustExchange(second, last)
				c.setLiveness(true, last.index)

				for range 2 {
					lose(n, name)
					n.buildTrees()
					n.wantLost("before any new session", true)

					n.mustExchange(second)
					n.wantLost("after a session with one owner", true)
				}

				n.mustExchange(last)
				n.wantLost("after sessions with all owners", false)
				if c.countDivergent() != 0 {
					t.Error("the partition has recovered without the lost key")
				}
			})
		})
	}
}

func TestPartitionsRecoverIndependently(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 2, 128)
		n := c.nodes[0]
		marked := []uint16{1, 33, 63, 64, 65, 127}
		for _, partition := range marked {
			n.manager().MarkRecovering(partition)
		}
		c.buildTrees()

		for i, partition := range marked {
			if err := n.manager().runSession(t.Context(), "node-1", []uint16{partition}); err != nil {
				t.Fatal(err)
			}
			want := marked[i+1:]
			if lost := n.lostPartitions(); !slices.Equal(lost, want) || !slices.Equal(n.reportedRecovering, want) {
				t.Errorf("%v are lost and %v are persisted, want %v", lost, n.reportedRecovering, want)
			}
		}
	})
}

func TestNodeWithoutARingDeclaresNothingSafe(t *testing.T) {
	n := newCluster(t, 2, 1).nodes[0]
	n.view.Store(nil)
	n.resetManager()
	m := n.manager()
	m.MarkCorrupt(0, nameOf("b", 0))

	_, isCounted := m.MisplacedRecords()
	_, hasSum := m.Sum(0, 3)
	for claim, isMade := range map[string]bool{
		"its promises are reliable":         !m.MayHaveLostPromises(),
		"it has copied all partitions":      m.PartitionsToCopy(0) == 0,
		"it has raised its floor":           m.PendingFloor(0) == "",
		"all misplaced records are counted": isCounted,
		"a partition has a sum":             hasSum,
		"a corrupt partition is intact":     !m.MayHaveLostData(0),
	} {
		if isMade {
			t.Errorf("the node reports that %s", claim)
		}
	}
}

func TestRecoveryWaitsForTheHighestAwaitedRing(t *testing.T) {
	c := newCluster(t, 4, 1)
	n := c.nodes[c.ring.Preference(0)[3]] // The old ring does not even list this node as an owner.
	n.manager().AwaitRing(2)
	n.manager().AwaitRing(1)

	n.manager().MarkRecovering(0)
	n.wantLost("under ring version 1", true)
}

func TestOutdatedPlacementDoesNotEndARecoveryThatNeedsFloors(t *testing.T) {
	c := newCluster(t, 1, 1)
	m := c.nodes[0].manager()
	m.cfg.Floors = new(fakeFloors)
	m.MarkRecovering(0)
	outdated := m.syncWithRing()

	c.addConsistentType("a")
	m.recovery.clearRecovered(outdated)
	if !m.MayHaveLostData(0) {
		t.Error("the node votes again without having raised its floor")
	}
}

func TestEveryLossNeedsANewDurableFloor(t *testing.T) {
	for loss, lose := range dataLosses {
		synctest.Test(t, func(t *testing.T) {
			c := newCluster(t, 2, 1)
			c.addConsistentType("a")
			c.buildTrees()
			n := c.nodes[0]
			m := n.manager()

			for i := range 2 {
				c.putOnAllOwners(nameOf("b", i), "v")
				lose(n, nameOf("b", i))

				m.cfg.Floors = new(unwritableFloors)
				n.raiseDueFloors()
				if !m.MayHaveLostPromises() {
					t.Errorf("%s: the promises count as reliable although the floor was not stored", loss)
				}

				m.cfg.Floors = new(fakeFloors)
				n.raiseDueFloors()
				if m.MayHaveLostPromises() {
					t.Errorf("%s: the promises count as unreliable after the floor was raised", loss)
				}
			}
		})
	}
}

// corruptHintDisk is a ScrubDisk with a corrupt hint for node-1 in every partition.
type corruptHintDisk struct{ fakeDisk }

func (*corruptHintDisk) Hints(_ uint16, visit func(string, vclock.Object, error) error) error {
	return visit("node-1", vclock.Object{}, errUnreadable)
}

func TestScrubStartsTheRepairOfCorruptValuesAndHints(t *testing.T) {
	repairPath{common: 1}.run(t, func(t *testing.T, a, b *fakeNode) {
		m := a.manager()
		a.store.keepsOutlines = true
		a.store.corruptRecord(nameOf("common", 0))
		go m.trees.buildTrees(t.Context())

		scrubber := NewScrubber(m, new(corruptHintDisk), ScrubState{})
		if err := scrubber.scrubPartition(t.Context(), new(Round), 1); err != nil {
			t.Fatal(err)
		}
		a.wantLost("after the scrub", true)
		if dirty := m.Status().Dirty; len(dirty) != 1 || dirty[0].Member != b.uuid {
			t.Errorf("the replicas that need repair are %v, want that of the hint's owner", dirty)
		}

		a.store.scanErrs = map[uint16]error{0: errInjected}
		if scrubber.scrubPartition(t.Context(), new(Round), 1) == nil {
			t.Error("a partition counts as scrubbed although its scan has failed")
		}
	})
}

// The other owner may vote in an old round until its floor has risen.
func TestSessionDuringTheRaisingOfFloorsDoesNotEndARecovery(t *testing.T) {
	repairPath{}.run(t, func(_ *testing.T, a, b *fakeNode) {
		a.c.addConsistentType("a")
		a.manager().cfg.Floors = &fakeFloors{onRaise: func() { a.mustExchange(b) }}
		a.manager().MarkRecovering(0)
		a.buildTrees()

		a.raiseDueFloors()
		a.wantLost("after the floors", true)

		a.mustExchange(b)
		a.wantLost("after a later session", false)
	})
}

// A session that is ending may hold the placement from just before a membership change.
func TestOutdatedPlacementDoesNotClearTheMarkOfANewOwner(t *testing.T) {
	c := newCluster(t, 4, 1)
	nodes := c.byPreference()
	m := nodes[3].manager()
	outdated := m.syncWithRing()

	c.startLeave(t, nodes[0])
	m.syncWithRing()
	m.recovery.clearRecovered(outdated)

	if !m.IsRecovering(0) {
		t.Error("the partition counts as complete before it has been copied")
	}
}

// During a membership change, a higher n_val makes new owners without a new ring.
func TestOutdatedNValsDoNotClearTheMarkOfANewOwner(t *testing.T) {
	c := newCluster(t, 4, 1, 2)
	nodes := c.byPreference()
	m := nodes[3].manager()
	c.startLeave(t, nodes[0])
	outdated := m.syncWithRing()

	c.nVals = []int{2, 3}
	c.setLiveness(true)
	m.syncWithRing()
	if !m.IsRecovering(0) {
		t.Fatal("the new owner has no mark")
	}

	m.recovery.clearRecovered(outdated)
	if !m.IsRecovering(0) {
		t.Error("the partition counts as complete before it has been copied")
	}
}
