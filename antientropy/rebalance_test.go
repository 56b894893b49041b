package antientropy

import (
	"testing"
	"testing/synctest"
	"time"

	"cartwheel/internal/cluster"
	"cartwheel/ring"
)

// setRing installs a ring on all nodes, and marks all of them as up.
func (c *fakeCluster) setRing(doc ring.Document) {
	r, err := ring.New(doc)
	if err != nil {
		c.t.Fatal(err)
	}
	c.ring = r
	c.setLiveness(true)
}

// One node joins and another leaves. The next owners receive every object that any current owner
// has, and PartitionsToCopy reports when they are done.
func TestNextOwnersReceiveAllObjects(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 5, 16, 2, 3)
		doc := c.ring.Document()
		doc.Members[4].Status = ring.StatusJoining
		c.setRing(doc)
		const keys = 2000
		for i := range keys {
			name := nameOf([]string{"b2", "bucket"}[i%2], i)
			p := c.ring.Partition(name)
			owners := c.ring.Owners(p, c.n(name))
			for j, m := range owners {
				if i%10 != 0 || j == i/10%len(owners) { // One key in ten is on only one owner.
					c.nodes[m].store.put(name, "v")
				}
			}
		}
		c.start()
		defer c.shutdown()
		next, err := doc.Begin(ring.Change{Leave: []string{c.nodes[0].uuid}})
		if err != nil {
			t.Fatal(err)
		}
		c.setRing(next)
		joiner := c.nodes[4]
		gained := 0
		for p := range uint16(c.ring.Partitions()) {
			if c.ring.Gains(4, p, 3) {
				gained++
			}
		}
		synctest.Wait()
		if recovering := joiner.manager().Status().Unsure; gained == 0 || recovering < gained {
			t.Errorf("%d partitions are recovering, but %d are new", recovering, gained)
		}
		start := time.Now()
		for left := 1; left > 0; {
			time.Sleep(time.Second)
			left = 0
			for _, n := range c.nodes {
				left += n.manager().PartitionsToCopy(next.Version)
			}
			if time.Since(start) > 10*time.Minute {
				t.Fatalf("after %v %d partitions are left", time.Since(start), left)
			}
		}
		c.mu.Lock()
		t.Logf("copied after %v; %d bytes of messages with keys, %d sent", time.Since(start), c.bytes[cluster.KindKeys], c.bytes[0])
		c.mu.Unlock()
		if joiner.manager().Status().Unsure != 0 {
			t.Error("partitions are still recovering after the copy is complete")
		}
		for i := range keys {
			name := nameOf([]string{"b2", "bucket"}[i%2], i)
			p := c.ring.Partition(name)
			for _, m := range c.ring.Also().Owners(p, c.n(name)) {
				if o, err := c.nodes[m].store.Get(p, name); err != nil || o.Missing() {
					t.Fatalf("next owner %d lacks key %d", m, i)
				}
			}
		}
	})
}

// PartitionsToCopy counts only sessions that started after its first call for the ring version.
func TestCopyCountRestartsForEachRing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 4, 16, 3)
		c.start()
		defer c.shutdown()
		time.Sleep(time.Minute) // All pairs of members have had a session.
		next, err := c.ring.Document().Begin(ring.Change{Leave: []string{c.nodes[0].uuid}})
		if err != nil {
			t.Fatal(err)
		}
		if c.nodes[1].manager().PartitionsToCopy(next.Version) == 0 {
			t.Error("the copy counts as complete for a ring that the node does not have yet")
		}
		c.setRing(next)
		if c.nodes[1].manager().PartitionsToCopy(next.Version) == 0 {
			t.Error("sessions from before the first call count")
		}
		time.Sleep(time.Minute)
		if left := c.nodes[1].manager().PartitionsToCopy(next.Version); left != 0 {
			t.Errorf("%d partitions are left after a minute", left)
		}
	})
}

// Only a partition that is entirely new to a node becomes recovering, and not one in which the node
// merely gains the keys of further buckets. Cancelling the change clears the marks.
func TestOnlyNewPartitionsAreRecovering(t *testing.T) {
	c := newCluster(t, 5, 64, 1, 3)
	doc := c.ring.Document()
	doc.Members[4].Status = ring.StatusJoining
	c.setRing(doc)
	c.buildTrees()
	for _, n := range c.nodes {
		if s := n.manager().Status(); s.Unsure != 0 {
			t.Errorf("%s is recovering %d partitions without a membership change", n.uuid, s.Unsure)
		}
	}
	next, err := doc.Begin(ring.Change{Leave: []string{c.nodes[0].uuid}})
	if err != nil {
		t.Fatal(err)
	}
	c.setRing(next)
	partialGains := 0
	for _, n := range c.nodes {
		p := n.manager().syncWithRing()
		for partition := range uint16(c.ring.Partitions()) {
			gains := c.ring.Gains(n.index, partition, 3)
			if n.manager().IsRecovering(partition) != gains {
				t.Errorf("%s gains partition %d: %v, and is recovering: %v", n.uuid, partition, gains, !gains)
			}
			if !gains && c.ring.Gains(n.index, partition, 1) {
				partialGains++
				if !p.isMoving(partition) {
					t.Errorf("%s does not wait for the buckets that it gets of partition %d", n.uuid, partition)
				}
			}
		}
	}
	if partialGains == 0 {
		t.Error("no owner gains further buckets of a partition, so the test proves nothing")
	}
	before, possible := next.Cancel()
	if !possible {
		t.Fatal("the change cannot be cancelled")
	}
	c.nodes = c.nodes[:4]
	c.setRing(before)
	for _, n := range c.nodes {
		mgr := n.manager()
		mgr.recovery.clearRecovered(mgr.syncWithRing())
		if s := mgr.Status(); s.Unsure != 0 || mgr.Copying().Partitions != 0 || len(n.reportedRecovering) != 0 {
			t.Errorf("%s after the change was cancelled: %+v, reported %v", n.uuid, mgr.Copying(), n.reportedRecovering)
		}
	}
}

// A node that restarts during a membership change does not trust the replicas that it has copied so
// far.
func TestRestartWhileCopying(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 5, 16)
		doc := c.ring.Document()
		doc.Members[4].Status = ring.StatusJoining
		c.setRing(doc)
		for i := range 500 {
			c.putOnAllOwners(nameOf("bucket", i), "v")
		}
		c.start()
		defer c.shutdown()
		next, err := doc.Begin(ring.Change{Dead: []string{c.nodes[0].uuid}})
		if err != nil {
			t.Fatal(err)
		}
		c.setRing(next)
		c.setLiveness(true, 0) // The force-removed member stays down.
		joiner := c.nodes[4]
		for joiner.manager().PartitionsToCopy(next.Version) > 0 {
			time.Sleep(time.Second)
		}
		joiner.shutdown()
		joiner.resetManager()
		gained := joiner.manager().PartitionsToCopy(next.Version)
		if gained == 0 || joiner.manager().Status().Unsure == 0 {
			t.Error("the copied replicas are trusted after a restart")
		}
		joiner.start()
		time.Sleep(time.Minute)
		if left := joiner.manager().PartitionsToCopy(next.Version); left != 0 || joiner.manager().Status().Unsure != 0 {
			t.Errorf("%d partitions are left", left)
		}
	})
}

// A member may learn of an n_val after it has received the ring. Here only the owners for that
// n_val change.
func TestCopyCountUsesLatestNVals(t *testing.T) {
	c := newCluster(t, 3, 16, 3)
	gains := c.nodes[0]
	next, err := c.ring.Document().Begin(ring.Change{Place: map[string]ring.Place{gains.uuid: {Weight: 4}}})
	if err != nil {
		t.Fatal(err)
	}
	c.setRing(next)
	c.buildTrees()
	c.nVals = []int{1, 3}
	c.setLiveness(true)
	if gains.manager().PartitionsToCopy(next.Version) == 0 {
		t.Error("the keys with n=1 count as copied without any session")
	}
}
