package antientropy

import (
	"math/rand/v2"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"cartwheel/internal/cluster"
	"cartwheel/internal/testkit/longtest"
)

func TestIsRecovered(t *testing.T) {
	const mark = 10
	for _, c := range []struct {
		what         string
		receivedSeqs []uint64
		want         bool
	}{
		{"no other owner", nil, true},
		{"n=2, received", []uint64{11}, true},
		{"n=2, not received", []uint64{0}, false},
		{"n=2, received before the mark", []uint64{9}, false},
		{"n=2, the session started at the time of the mark", []uint64{10}, false},
		{"n=3, both received", []uint64{11, 12}, true},
		{"n=3, one not received", []uint64{11, 0}, false},
		{"n=5, one not received", []uint64{11, 12, 13, 0}, false},
	} {
		if got := isRecovered(mark, c.receivedSeqs); got != c.want {
			t.Errorf("%s: %v, want %v", c.what, got, c.want)
		}
	}
}

// waitFor advances time by up to d until cond is true, and reports whether it became true.
func waitFor(d time.Duration, cond func() bool) bool {
	for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(100 * time.Millisecond) {
		if cond() {
			return true
		}
	}
	return cond()
}

func (n *fakeNode) recoveringCount() int { return n.manager().Status().Unsure }

// wipeStore empties the store of a stopped node, and restarts its Manager with all partitions
// recovering.
func (n *fakeNode) wipeStore() {
	n.store.mu.Lock()
	for p := range n.store.objects {
		clear(n.store.objects[p])
	}
	n.store.mu.Unlock()
	n.resetManager()
	n.manager().MarkAllRecovering()
}

// A node that has lost all data is recovering until it has received everything from both other
// owners.
func TestWipedNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, 16)
		for i := range 1000 {
			c.putOnAllOwners(nameOf("b", i), "v")
		}
		n := c.nodes[1]
		n.wipeStore()
		if !n.manager().IsRecovering(3) || !n.manager().IsRecovering(60_000) {
			t.Error("not all partitions are recovering")
		}
		c.start()
		defer c.shutdown()
		if !waitFor(time.Minute, func() bool {
			if n.recoveringCount() < 16 && len(n.store.digests()) == 0 {
				t.Error("a partition has recovered before any object arrived")
			}
			return n.recoveringCount() == 0
		}) {
			t.Fatalf("still recovering: %+v", n.manager().Status())
		}
		if c.countDivergent() != 0 {
			t.Errorf("recovered although %d replicas differ", c.countDivergent())
		}
		n.mu.Lock()
		defer n.mu.Unlock()
		if n.reportCount < 2 || len(n.reportedRecovering) != 0 {
			t.Errorf("UnsureChanged was called %d times, last with %v", n.reportCount, n.reportedRecovering)
		}
		// An object that one owner has sent is not sent again by the other.
		if got := n.manager().Stats().RepairedHere; got > 1300 {
			t.Errorf("%d objects were merged for 1000 missing ones", got)
		}
	})
}

// A node keeps recovering until it has had a session with every other owner, no matter how long one
// is down. That owner may have the only other copy of a write.
func TestRecoveryWaitsForAllOwners(t *testing.T) {
	longtest.Heavy(t)
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, 8)
		c.putDivergentKeys(rand.New(rand.NewPCG(1, 1)), 200, 20)
		c.setLiveness(false)
		n := c.nodes[0]
		n.manager().MarkAllRecovering()
		c.start()
		defer c.shutdown()
		if waitFor(5*time.Minute, func() bool { return n.recoveringCount() < 8 }) {
			t.Fatal("recovered without any session")
		}
		c.setLiveness(true, 2)
		if waitFor(time.Hour, func() bool { return n.recoveringCount() < 8 }) {
			t.Fatal("recovered although one owner is down")
		}
		c.setLiveness(true)
		if !waitFor(10*time.Second, func() bool { return n.recoveringCount() == 0 }) {
			t.Fatalf("still recovering although both other owners are up: %+v", n.manager().Status())
		}
	})
}

// Only one member may know which owner has missed a write, and only in memory. A liveness change
// therefore invalidates all verifications, and new sessions follow promptly.
func TestLivenessChangeInvalidatesVerifications(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 4, 8)
		c.config.Interval = time.Hour // Rule out routine sessions.
		for _, n := range c.nodes {
			n.resetManager()
		}
		c.start()
		defer c.shutdown()
		n := c.nodes[0]
		never := func() int { return n.manager().Status().Never }
		if !waitFor(10*time.Second, func() bool { return never() == 0 }) {
			t.Fatalf("%d replicas were not compared after the start", never())
		}
		shared := map[string]int{}
		for _, v := range n.manager().Status().Verified {
			shared[v.Member]++
		}
		// All calls fail, so that nothing is verified again before the check.
		checkInvalidates := func(name string, change func()) {
			t.Helper()
			c.setCallFailure(func(string, string, cluster.Kind) error { return errInjected })
			change()
			if got, want := never(), len(n.manager().Status().Verified); got != want {
				t.Errorf("%d of %d replicas are unverified after a member %s", got, want, name)
			}
		}
		checkInvalidates("went down", func() { c.setLiveness(true, 3) })
		c.setCallFailure(func(from, to string, _ cluster.Kind) error {
			if from == "node-3" || to == "node-3" {
				return errInjected
			}
			return nil
		})
		if !waitFor(10*time.Second, func() bool { return never() == shared["node-3"] }) {
			t.Errorf("%d replicas are unverified, want the %d of the member that is down", never(), shared["node-3"])
		}
		// An owner lacks a write, and no dirty mark records that, as after a restart of the
		// coordinator.
		name := nameOf("b", 1)
		for i := 2; !c.ring.Owns(1, c.ring.Partition(name), 3) || !c.ring.Owns(0, c.ring.Partition(name), 3); i++ {
			name = nameOf("b", i)
		}
		n.store.put(name, "v")
		checkInvalidates("came back", func() { c.setLiveness(true) })
		c.setCallFailure(nil)
		if !waitFor(20*time.Second, func() bool { return never() == 0 }) {
			t.Fatalf("%d replicas are unverified", never())
		}
		if o, _ := c.nodes[1].store.Get(c.ring.Partition(name), name); o.Missing() {
			t.Error("all replicas count as verified although an owner lacks a write")
		}
		// A member restarts so quickly that it is never seen down.
		checkInvalidates("was restarted", func() {
			v := *n.view.Load()
			v.Lives = []uint64{0, 0, 7, 0}
			n.view.Store(&v)
			n.manager().Wake()
		})
	})
}

// After all nodes have lost power at once, each recovers once it has had sessions with the others,
// in whatever order they start.
func TestAllNodesRecoverAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, 8)
		c.putDivergentKeys(rand.New(rand.NewPCG(1, 1)), 300, 60)
		for _, n := range c.nodes {
			n.resetManager()
			n.manager().MarkAllRecovering()
		}
		c.setLiveness(false)
		c.nodes[0].start()
		time.Sleep(10 * time.Second)
		c.setLiveness(true, 2)
		c.nodes[1].start()
		time.Sleep(10 * time.Second)
		c.nodes[2].start()
		c.setLiveness(true)
		defer c.shutdown()
		for _, n := range c.nodes {
			if !waitFor(time.Minute, func() bool { return n.recoveringCount() == 0 }) {
				t.Errorf("%s is still recovering", n.uuid)
			}
		}
		if c.countDivergent() != 0 {
			t.Errorf("recovered although %d replicas differ", c.countDivergent())
		}
	})
}

// A partition without other owners recovers immediately.
func TestSoleOwnerRecoversImmediately(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 1, 4)
		c.nodes[0].manager().MarkAllRecovering()
		c.start()
		defer c.shutdown()
		synctest.Wait()
		if c.nodes[0].recoveringCount() != 0 || c.nodes[0].manager().IsRecovering(1) {
			t.Error("still recovering although there is no other owner")
		}
	})
}

// A session that started before a recovering mark does not clear it, at whichever step the mark is
// set.
func TestRecoveringMarkDuringSession(t *testing.T) {
	for _, kind := range []cluster.Kind{cluster.KindRoots, cluster.KindLeaves, cluster.KindKeys, cluster.KindFetch,
		cluster.KindEndSession} {
		synctest.Test(t, func(t *testing.T) {
			c := newCluster(t, 2, 1)
			c.putDivergentKeys(rand.New(rand.NewPCG(2, 2)), 200, 50)
			c.buildTrees()
			mgr := c.nodes[0].manager()
			mgr.MarkRecovering(0)
			c.buildTrees()
			marked := false
			c.fail = func(_, _ string, got cluster.Kind) error {
				if got == kind && !marked {
					marked = true
					mgr.recovery.setLost(0) // This keeps the trees, like a scan that finds a corrupt record.
				}
				return nil
			}
			if err := mgr.Exchange(t.Context(), "node-1"); err != nil || !marked {
				t.Fatalf("kind %d: %v, marked %v", kind, err, marked)
			}
			if !mgr.IsRecovering(0) {
				t.Errorf("kind %d: the running session cleared the mark", kind)
			}
			if err := mgr.Exchange(t.Context(), "node-1"); err != nil || mgr.IsRecovering(0) {
				t.Errorf("kind %d: recovering after a whole session, %v", kind, err)
			}
		})
	}
}

// A session proves nothing about a partition whose trees are invalidated while it runs.
func TestTreesInvalidatedDuringSession(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 2, 4)
		c.buildTrees()
		mgr := c.nodes[0].manager()
		c.fail = func(_, _ string, kind cluster.Kind) error {
			if kind == cluster.KindEndSession {
				mgr.MarkRecovering(2)
				if err := mgr.trees.scanPartition(t.Context(), 2); err != nil { // The trees are valid again, but of a new generation.
					t.Error(err)
				}
			}
			return nil
		}
		if err := mgr.Exchange(t.Context(), "node-1"); err == nil {
			t.Error("no error")
		}
		for _, v := range mgr.Status().Verified {
			if v.At.IsZero() != (v.Partition == 2) {
				t.Errorf("%+v", v)
			}
		}
	})
}

// MarkRecovering discards the trees, because they do not reflect a record that has silently become
// corrupt.
func TestMarkRecoveringRebuildsTrees(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 2, 1)
		for i := range 50 {
			c.putOnAllOwners(nameOf("b", i), "v")
		}
		c.buildTrees()
		n := c.nodes[0]
		n.store.corruptRecord(nameOf("b", 7))
		n.manager().MarkRecovering(0)
		if err := n.manager().Exchange(t.Context(), "node-1"); err == nil || !n.manager().IsRecovering(0) {
			t.Errorf("a session with the old trees recovered the partition: %v", err)
		}
		n.buildTrees()
		if err := n.manager().Exchange(t.Context(), "node-1"); err != nil {
			t.Error(err)
		}
		if c.countDivergent() != 0 {
			t.Error("the corrupt record was not repaired")
		}
	})
}

// A scan finds corrupt records, and they are fetched from another owner. The partition is
// recovering in the meantime.
func TestCorruptRecords(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, 8)
		for i := range 300 {
			c.putOnAllOwners(nameOf("b", i), "v")
		}
		c.start()
		defer c.shutdown()
		time.Sleep(5 * time.Second)
		n := c.nodes[2]
		for i := range 5 {
			n.store.corruptRecord(nameOf("b", i*11))
		}
		n.manager().Rebuild()
		if !waitFor(5*time.Second, func() bool { return n.recoveringCount() > 0 }) {
			t.Fatal("no partition is recovering")
		}
		if !waitFor(time.Minute, func() bool { return n.recoveringCount() == 0 }) {
			t.Fatalf("still recovering: %+v %+v", n.manager().Status(), n.manager().Stats())
		}
		// Either this node fetches the objects, or another owner sends them.
		s := n.manager().Stats()
		repaired := s.RepairedHere + c.nodes[0].manager().Stats().RepairedThere + c.nodes[1].manager().Stats().RepairedThere
		if c.countDivergent() != 0 || s.Corrupt != 5 || s.Lost != 0 || repaired < 5 {
			t.Errorf("%d replicas differ, %d repaired, %+v", c.countDivergent(), repaired, s)
		}
		time.Sleep(5 * time.Second)
		n.checkTrees()
	})
}

// A record that is corrupt on all owners does not keep its partition recovering forever.
func TestUnrepairableRecordDoesNotBlockRecovery(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 2, 1)
		for i := range 50 {
			c.putOnAllOwners(nameOf("b", i), "v")
		}
		lost, lost2 := nameOf("b", 3), nameOf("c", 1)
		c.nodes[0].store.put(lost2, "only here")
		for _, n := range c.nodes {
			n.store.corruptRecord(lost)
		}
		c.nodes[0].store.corruptRecord(lost2)
		c.nodes[0].manager().MarkCorrupt(0, lost)
		c.start()
		defer c.shutdown()
		if !waitFor(time.Minute, func() bool { return c.nodes[0].recoveringCount() == 0 && c.nodes[1].recoveringCount() == 0 }) {
			t.Fatalf("still recovering: %+v", c.nodes[0].manager().Status())
		}
		for range 20 {
			c.nodes[0].manager().MarkCorrupt(0, lost) // A client reads the record.
			time.Sleep(time.Second)
			if c.nodes[0].recoveringCount() != 0 {
				t.Fatal("a known corrupt record makes the partition recovering again")
			}
		}
		// A write replaces the record without causing a scan.
		before := c.nodes[0].manager().Stats()
		c.nodes[0].store.put(lost, "new")
		if !waitFor(time.Minute, func() bool {
			o, err := c.nodes[1].store.Get(0, lost)
			return err == nil &&
				!o.Missing()
		}) {
			t.Fatal("the new value did not come to the other owner")
		}
		if after := c.nodes[0].manager().Stats(); after.Lost != before.Lost || after.Rebuilds != before.Rebuilds {
			t.Errorf("%+v, then %+v", before, after)
		}
	})
}

// Replacing a record whose corruption was unknown invalidates the trees.
func TestOverwritingCorruptRecord(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 1, 1)
		n := c.nodes[0]
		n.store.put(nameOf("b", 1), "v")
		c.buildTrees()
		n.store.corruptRecord(nameOf("b", 1))
		n.store.put(nameOf("b", 1), "w")
		if s := n.manager().Stats(); s.Lost != 1 || n.manager().Status().Rebuilding != 1 {
			t.Errorf("%+v", s)
		}
		c.buildTrees()
		n.checkTrees()
		// The record is replaced during a scan, which may have read either version.
		n.store.corruptRecord(nameOf("b", 1))
		n.store.midScan = func() {
			n.store.midScan = nil
			n.store.put(nameOf("b", 1), "x")
		}
		if err := n.manager().trees.scanPartition(t.Context(), 0); err == nil {
			t.Error("the trees were installed although the scan may have read the corrupt record")
		}
		c.buildTrees()
		n.checkTrees()
		// A known corrupt record is replaced during a scan that still lists it as corrupt.
		n.store.corruptRecord(nameOf("b", 1))
		n.manager().MarkRecovering(0)
		c.buildTrees()
		n.manager().trees.localPartition(0).requestScan()
		n.store.midScan = func() {
			n.store.midScan = nil
			n.store.put(nameOf("b", 1), "y")
		}
		_ = n.manager().trees.scanPartition(t.Context(), 0)
		c.buildTrees()
		n.checkTrees()
		if n.manager().trees.localPartition(0).isKnownCorrupt(nameOf("b", 1)) {
			t.Error("an intact record is listed as corrupt")
		}
	})
}

// Neither Update nor IsRecovering allocates.
func TestNoAllocations(t *testing.T) {
	c := newCluster(t, 1, 4)
	n := c.nodes[0]
	names := make([]string, 1000)
	for i := range names {
		names[i] = nameOf("b", i)
		n.store.put(names[i], "v")
	}
	c.buildTrees()
	n.manager().cfg.N = func(string) int { return 3 }
	digests := n.store.digests()
	i := 0
	if got := testing.AllocsPerRun(5000, func() {
		name := names[i%len(names)]
		n.manager().Update(c.ring.Partition(name), name, digests[name], digests[name]+1, false)
		digests[name]++
		_ = n.manager().IsRecovering(1)
		i++
	}); got != 0 {
		t.Errorf("%v allocations per update", got)
	}
}

// A dirty partition is repaired as soon as the owner that missed the write is reachable.
func TestDirtyPartitionIsRepairedPromptly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, 8)
		for i := range 300 {
			c.putOnAllOwners(nameOf("b", i), "v")
		}
		c.start()
		defer c.shutdown()
		time.Sleep(time.Second)
		// Also fail the calls, because a session with the member may be about to start.
		c.setCallFailure(func(from, to string, _ cluster.Kind) error {
			if to == "node-1" || from == "node-1" {
				return errInjected
			}
			return nil
		})
		c.setLiveness(true, 1)
		name := nameOf("b", 5)
		p := c.ring.Partition(name)
		c.nodes[0].store.put(name, "w")
		c.nodes[0].manager().MarkDirty("node-1", p)
		c.nodes[0].manager().MarkDirty("node-1", 999) // no such partition
		c.nodes[0].manager().MarkDirty("node-9", p)   // no such member
		time.Sleep(time.Minute)
		if d := c.nodes[0].manager().Status().Dirty; len(d) != 1 || d[0].Member != "node-1" || d[0].Partition != p {
			t.Fatalf("dirty: %v", d)
		}
		c.setCallFailure(nil)
		c.setLiveness(true)
		// Allow for two pauses, and for one retry if the member is busy with another session.
		if !waitFor(8*time.Second, func() bool { return len(c.nodes[0].manager().Status().Dirty) == 0 }) {
			t.Fatalf("still dirty: %+v", c.nodes[0].manager().Status())
		}
		o, _ := c.nodes[1].store.Get(p, name)
		if len(o.Siblings) != 2 {
			t.Errorf("clean although the owner lacks the write: %v", o)
		}
	})
}

// A node that has refused a write does not know which owner has it, so it needs a session with each of them.
func TestOwnDirtyMarkNeedsAllOwners(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, 4)
		c.buildTrees()
		mgr := c.nodes[0].manager()
		mgr.MarkDirty("node-0", 2)
		for done, peer := range []string{"node-1", "node-2"} {
			if dirty := mgr.Status().Dirty; len(dirty) != 2-done {
				t.Errorf("before the session with %s, the marks are %v", peer, dirty)
			}
			if err := mgr.Exchange(t.Context(), peer); err != nil {
				t.Fatal(err)
			}
		}
		if dirty := mgr.Status().Dirty; len(dirty) != 0 {
			t.Errorf("after both sessions, the marks are %v", dirty)
		}
	})
}

// A failed session keeps the mark, and is retried with backoff.
func TestDirtyMarkSurvivesFailedSessions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 2, 4)
		c.start()
		defer c.shutdown()
		time.Sleep(time.Second)
		c.setCallFailure(func(string, string, cluster.Kind) error { return errInjected })
		c.nodes[0].manager().MarkDirty("node-1", 2)
		before := c.nodes[0].manager().Stats().Failed
		time.Sleep(10 * time.Minute)
		tries := c.nodes[0].manager().Stats().Failed - before
		if tries < 15 || tries > 60 {
			t.Errorf("%d tries in 10 minutes", tries)
		}
		if len(c.nodes[0].manager().Status().Dirty) != 1 {
			t.Error("the mark is gone")
		}
		c.setCallFailure(nil)
		c.nodes[0].manager().Wake()
		if !waitFor(3*time.Second, func() bool { return len(c.nodes[0].manager().Status().Dirty) == 0 }) {
			t.Error("still dirty after the member returned")
		}
	})
}

// A session does not clear a dirty mark that was set while it was running.
func TestDirtyMarkDuringSession(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 2, 1)
		c.nodes[0].store.put(nameOf("b", 1), "v")
		c.buildTrees()
		mgr := c.nodes[0].manager()
		c.fail = func(_, _ string, kind cluster.Kind) error {
			if kind == cluster.KindEndSession {
				mgr.MarkDirty("node-1", 0)
			}
			return nil
		}
		if err := mgr.Exchange(t.Context(), "node-1"); err != nil || len(mgr.Status().Dirty) != 1 {
			t.Errorf("%v, dirty %v", err, mgr.Status().Dirty)
		}
	})
}

// A node that does not own the partition forwards the mark to an owner that is up.
func TestDirtyMarkIsForwardedToOwner(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 5, 16)
		outsider := c.nodes[0]
		var p uint16
		for outsider.manager().currentPlacement().ownsPartition(p) {
			p++
		}
		owners := c.ring.Preference(p)[:3]
		lacking, recipient, last := owners[0], owners[1], owners[2]
		name := nameOf("b", 0)
		for i := 0; c.ring.Partition(name) != p; i++ {
			name = nameOf("b", i)
		}
		c.nodes[recipient].store.put(name, "v")
		c.start()
		defer c.shutdown()
		c.setLiveness(true, owners...)
		time.Sleep(time.Second)
		outsider.manager().MarkDirty(c.nodes[lacking].uuid, p)
		outsider.manager().MarkDirty(outsider.uuid, p) // not an owner
		time.Sleep(10 * time.Second)
		if d := outsider.manager().Status().Dirty; len(d) != 1 {
			t.Fatalf("dirty at the outsider: %v", d)
		}
		c.setCallFailure(func(_, _ string, kind cluster.Kind) error {
			if kind == cluster.KindDirty {
				return errInjected
			}
			return nil
		})
		c.setLiveness(true, lacking, last)
		time.Sleep(time.Second)
		if d := outsider.manager().Status().Dirty; len(d) != 1 {
			t.Fatal("the mark was deleted although no owner has received it")
		}
		c.setCallFailure(nil)
		if !waitFor(5*time.Second, func() bool { return len(outsider.manager().Status().Dirty) == 0 }) {
			t.Fatal("the mark was not forwarded")
		}
		if d := c.nodes[recipient].manager().Status().Dirty; len(d) != 1 || d[0].Member != c.nodes[lacking].uuid {
			t.Fatalf("dirty at the recipient: %v", d)
		}
		c.setLiveness(true)
		if !waitFor(10*time.Second, func() bool { return len(c.nodes[recipient].manager().Status().Dirty) == 0 }) {
			t.Fatal("still dirty")
		}
		if o, _ := c.nodes[lacking].store.Get(p, name); o.Missing() {
			t.Error("clean although the owner lacks the write")
		}
	})
}

// A node that has missed a write itself marks all other owners.
func TestOwnDirtyMarkMarksOtherOwners(t *testing.T) {
	c := newCluster(t, 3, 4)
	mgr := c.nodes[0].manager()
	mgr.MarkDirty("node-0", 1)
	var members []string
	for _, d := range mgr.Status().Dirty {
		members = append(members, d.Member)
	}
	if !slices.Equal(members, []string{"node-1", "node-2"}) {
		t.Errorf("dirty: %v", members)
	}
}

// Without any marks, routine sessions keep verifying all replicas and repair all differences.
func TestRoutineSessions(t *testing.T) {
	longtest.Heavy(t)
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 5, 16)
		c.putDivergentKeys(rand.New(rand.NewPCG(9, 9)), 300, 100)
		c.start()
		defer c.shutdown()
		time.Sleep(3 * time.Minute)
		if n := c.countDivergent(); n != 0 {
			t.Errorf("%d replicas differ after 3 minutes", n)
		}
		for _, n := range c.nodes {
			if s := n.manager().Status(); s.Never != 0 || time.Since(s.Oldest) > 3*time.Minute {
				t.Errorf("%s: %d never verified, oldest %v ago", n.uuid, s.Never, time.Since(s.Oldest))
			}
		}
		before := c.nodes[0].manager().Stats()
		time.Sleep(10 * time.Minute)
		after := c.nodes[0].manager().Stats()
		if n := after.Exchanges - before.Exchanges; n < 40 || n > 80 {
			t.Errorf("%d sessions in 10 minutes, want about 60", n)
		}
		if after.Rebuilds != before.Rebuilds || after.Drift != 0 {
			t.Errorf("%+v, then %+v", before, after)
		}
	})
}
