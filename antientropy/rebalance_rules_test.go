package antientropy

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"cartwheel/internal/cluster"
	"cartwheel/ring"
)

// byPreference returns the nodes in the order of the preference list of partition 0.
func (c *fakeCluster) byPreference() (nodes []*fakeNode) {
	for _, member := range c.ring.Preference(0) {
		nodes = append(nodes, c.nodes[member])
	}
	return nodes
}

// startLeave starts a membership change in which a node leaves, and returns the ring version.
func (c *fakeCluster) startLeave(t *testing.T, leaving *fakeNode) uint64 {
	c.setRing(beginLeave(t, c.ring, leaving.uuid))
	c.buildTrees()
	return c.ring.Version()
}

func (n *fakeNode) wantPartitionsToCopy(when string, version uint64, want int) {
	n.c.t.Helper()
	if got := n.manager().PartitionsToCopy(version); got != want {
		n.c.t.Errorf("%s: %s has %d partitions to copy, want %d", when, n.uuid, got, want)
	}
}

func TestCopyNeedsANewSessionWithEveryOwner(t *testing.T) {
	for last := range 3 {
		synctest.Test(t, func(t *testing.T) {
			c := newCluster(t, 4, 1)
			nodes := c.byPreference()
			owners, next := nodes[:3], nodes[3]
			version := c.startLeave(t, owners[0])

			next.mustExchange(owners...)
			c.beforeNextCall(cluster.KindEndSession, func() {
				next.wantPartitionsToCopy("at the first call", version, 1)
			})
			next.mustExchange(owners[last])

			c.setLiveness(true, owners[last].index)
			next.mustExchange(owners[(last+1)%3], owners[(last+2)%3])
			next.wantPartitionsToCopy("one session started before the first call", version, 1)

			next.mustExchange(owners[last])
			next.wantPartitionsToCopy("for an older ring", version-1, 1)
			next.wantPartitionsToCopy("for a newer ring", version+1, 1)
			next.wantPartitionsToCopy("after all sessions", version, 0)
		})
	}
}

func TestOnlyAFullNodeSkipsACopyAndOnlyIfThatIsSafe(t *testing.T) {
	for name, test := range map[string]struct {
		members, position       int
		isLowOnSpace, isAwaited bool
		left                    int
	}{
		"an owner with space":             {members: 4, position: 1, left: 1},
		"a full owner":                    {members: 4, position: 1, isLowOnSpace: true},
		"a full new owner":                {members: 4, position: 3, isLowOnSpace: true, isAwaited: true, left: 1},
		"a full owner among fewer owners": {members: 3, position: 1, isLowOnSpace: true, isAwaited: true, left: 1},
		"the leaving owner":               {members: 4, position: 0},
	} {
		c := newCluster(t, test.members, 1)
		nodes := c.byPreference()
		n := nodes[test.position]
		n.manager().cfg.LowOnSpace = func() bool { return test.isLowOnSpace }

		n.wantPartitionsToCopy(name, c.startLeave(t, nodes[0]), test.left)
		if got := n.manager().Awaits(0); got != test.isAwaited {
			t.Errorf("%s: Awaits returns %v", name, got)
		}
	}
}

// withFinishedCopy runs a test with a next owner of linearizable keys that only lacks its floor.
func withFinishedCopy(t *testing.T, test func(t *testing.T, next *fakeNode, version uint64)) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 4, 1)
		c.addConsistentType("a")
		nodes := c.byPreference()
		for _, n := range nodes {
			n.manager().cfg.Floors = new(fakeFloors)
		}

		version := c.startLeave(t, nodes[0])
		next := nodes[3]
		next.manager().PartitionsToCopy(version)
		next.mustExchange(nodes[:3]...)
		test(t, next, version)
	})
}

func (n *fakeNode) wantPendingFloor(when string, version uint64, want bool) {
	n.c.t.Helper()
	if isPending := n.manager().PendingFloor(version) != ""; isPending != want {
		n.c.t.Errorf("%s: the change waits for the floor: %v, want %v", when, isPending, want)
	}
}

func TestChangeWaitsForADurableFloorOfItsOwnVersion(t *testing.T) {
	withFinishedCopy(t, func(_ *testing.T, next *fakeNode, version uint64) {
		next.manager().cfg.Floors = new(unwritableFloors)
		next.raiseDueFloors()
		next.wantPendingFloor("the floor was not stored", version, true)

		next.manager().cfg.Floors = new(fakeFloors)
		next.raiseDueFloors()
		next.wantPendingFloor("the floor was stored", version, false)
		next.wantPendingFloor("for the next ring", version+1, true)

		leaving := next.c.byPreference()[0]
		leaving.manager().PartitionsToCopy(version)
		leaving.wantPendingFloor("on the leaving node", version, false)
	})
}

func TestFloorDoesNotCountIfTheCopyHasRestartedMeanwhile(t *testing.T) {
	withFinishedCopy(t, func(t *testing.T, next *fakeNode, version uint64) {
		m := next.manager()
		p := m.syncWithRing()
		j, ok := m.floors.nextFloorJob(p, time.Now())
		if !ok {
			t.Fatal("no floor job is due")
		}

		next.c.nVals = []int{3, 4}
		next.c.setLiveness(true)
		next.wantPartitionsToCopy("with a higher n_val", version, 1)

		m.floors.runFloorJob(t.Context(), p, j)
		next.wantPendingFloor("the job started before the copy", version, true)
	})
}

func TestHigherNValRenewsTheFloorsOfARecoveringPartition(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 4, 1)
		c.addConsistentType("a")
		n := c.byPreference()[0]
		n.manager().cfg.Floors = new(fakeFloors)
		n.manager().MarkRecovering(0)
		n.raiseDueFloors()

		c.nVals = []int{3, 4}
		c.setLiveness(true)
		if !n.manager().MayHaveLostPromises() {
			t.Error("the floors count as raised although the fourth owner has not taken part")
		}
	})
}

func TestReturningOwnerMustBeVerifiedAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 2, 1, 2)
		n := c.byPreference()[0]
		c.buildTrees()
		n.mustExchange(c.byPreference()[1])

		for _, nVal := range []int{1, 2} {
			c.nVals = []int{nVal}
			c.setLiveness(true)
			c.buildTrees()
		}
		if n.manager().Status().Never != 1 {
			t.Error("a replica counts as verified although its node was no owner in between")
		}
	})
}

func TestMisplacedRecordsAreIncompleteUntilEveryPartitionIsScanned(t *testing.T) {
	n := newCluster(t, 1, 4).nodes[0]
	for i := range 30 {
		n.store.put(nameOf("b", i), "v")
	}
	want := func(when string, want bool) {
		t.Helper()
		if _, complete := n.manager().MisplacedRecords(); complete != want {
			t.Errorf("%s: complete is %v", when, complete)
		}
		if rebuilding := n.manager().Status().Rebuilding; (rebuilding == 0) != want {
			t.Errorf("%s: %d partitions are rebuilding", when, rebuilding)
		}
	}
	n.store.midScan = func() { want("during a scan", false) }

	want("before the first scan", false)
	n.buildTrees()
	for partition := range uint16(4) {
		n.manager().trees.localPartition(partition).requestScan()
		want("while one partition waits for a scan", false)

		n.buildTrees()
		want("after the scan", true)
	}
}

func TestSumOfMisplacedRecordsChangesWithEveryRecord(t *testing.T) {
	n := newCluster(t, 4, 1, 1, 3).byPreference()[3]
	n.buildTrees()

	var sums []uint64
	for _, bucket := range []string{"n1", "n3", "n1", "n3"} {
		n.store.put(nameOf(bucket, 0), "=v")
		list, _ := n.manager().MisplacedRecords()
		if len(list) != 1 || slices.Contains(sums, list[0].Sum) {
			t.Fatalf("after a write to bucket %s: got %v, and the earlier sums are %v", bucket, list, sums)
		}
		sums = append(sums, list[0].Sum)
	}
}

func TestRecordsWithoutOwnersAreMisplacedOnlyOnANodeThatHasLeft(t *testing.T) {
	for status, want := range map[ring.Status]int{ring.StatusMember: 0, ring.StatusLeft: 1} {
		c := newCluster(t, 3, 1, 1)
		nodes := c.byPreference()
		owner, n := nodes[0], nodes[2]
		doc := c.ring.Document()
		doc.Members[owner.index].Dead = true
		doc.Members[n.index].Status = status
		c.setRing(doc)

		n.store.put(nameOf("n1", 0), "v")
		n.buildTrees()
		if list, _ := n.manager().MisplacedRecords(); len(list) != want {
			t.Errorf("a node with the status %v reports %v", status, list)
		}
	}
}

// The cluster's N rises from 2 to 4, and one bucket keeps its n_val of 3.
func TestRisingNCopiesFromTheOwnersOfEveryNVal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 5, 1, 2, 3)
		doc := c.ring.Document()
		doc.N = 2
		doc, err := doc.Begin(ring.Change{Replication: ring.Replication{N: 4}})
		if err != nil {
			t.Fatal(err)
		}
		c.setRing(doc)
		c.buildTrees()
		nodes := c.byPreference()

		for position, n := range nodes {
			if got := n.manager().IsRecovering(0); got != (position == 3) {
				t.Errorf("the node at position %d is recovering: %v", position, got)
			}
			if owners := n.manager().currentPlacement().ownerIndices(0); len(owners) != 4 {
				t.Errorf("the node at position %d knows the owners %v, want four", position, owners)
			}
		}

		for _, owner := range nodes[:3] {
			nodes[3].wantPartitionsToCopy("before the session with "+owner.uuid, doc.Version, 1)
			nodes[3].mustExchange(owner)
		}
		nodes[3].wantPartitionsToCopy("after all sessions", doc.Version, 0)
	})
}

func TestSameOwnersCopyWhenQuorumsStartToCountPerZone(t *testing.T) {
	c := newCluster(t, 3, 1)
	doc := c.ring.Document()
	for i := range doc.Members {
		doc.Members[i].Zone = doc.Members[i].Name
	}
	doc, err := doc.Begin(ring.Change{Replication: ring.Replication{N: 1, PerZone: true}})
	if err != nil {
		t.Fatal(err)
	}
	c.setRing(doc)

	c.nodes[0].manager().cfg.LowOnSpace = func() bool { return true }
	c.nodes[0].wantPartitionsToCopy("even with a full disk", doc.Version, 1)
}

// The third owner leaves while N rises from 2 to 4, so it has no n_val in common with the fifth node.
func TestCopyDoesNotWaitForAnOwnerThatSharesNoTree(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 5, 1, 2, 3)
		nodes := c.byPreference()
		doc := c.ring.Document()
		doc.N = 2
		doc, err := doc.Begin(ring.Change{Leave: []string{nodes[2].uuid}, Replication: ring.Replication{N: 4}})
		if err != nil {
			t.Fatal(err)
		}
		c.setRing(doc)
		c.buildTrees()

		nodes[4].wantPartitionsToCopy("before the sessions", doc.Version, 1)
		nodes[4].mustExchange(nodes[0], nodes[1], nodes[3])
		nodes[4].wantPartitionsToCopy("after the sessions", doc.Version, 0)
	})
}

// Each of the new owners needs the objects of the other to finish its copy.
func TestNewOwnersServeEachOther(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 5, 1)
		nodes := c.byPreference()
		doc, err := c.ring.Document().Begin(ring.Change{Leave: []string{nodes[0].uuid, nodes[1].uuid}})
		if err != nil {
			t.Fatal(err)
		}
		c.setRing(doc)
		c.buildTrees()

		nodes[4].store.put(nameOf("b", 0), "v")
		nodes[3].mustExchange(nodes[4])
	})
}

func TestFullNodeDoesNotSkipTheKeysOfAnNValThatItLearnsLate(t *testing.T) {
	c := newCluster(t, 4, 1)
	nodes := c.byPreference()
	nodes[1].manager().cfg.LowOnSpace = func() bool { return true }
	version := c.startLeave(t, nodes[0])

	c.nVals = []int{1, 3}
	c.setLiveness(true)
	nodes[1].wantPartitionsToCopy("as the next sole owner for n_val 1", version, 1)
}
