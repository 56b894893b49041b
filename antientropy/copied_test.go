package antientropy

import (
	"testing"
	"testing/synctest"
	"time"

	"cartwheel/internal/cluster"
	"cartwheel/ring"
)

// take makes a ring that of all nodes.
func (c *fakeCluster) take(doc ring.Document) {
	r, err := ring.New(doc)
	if err != nil {
		c.t.Fatal(err)
	}
	c.ring = r
	c.alive(true)
}

// A node joins and one leaves. The next owners get what the present ones have, whoever has it, and Copied says when.
func TestNextOwnersCopy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 5, 16, 2, 3)
		doc := c.ring.Document()
		doc.Members[4].Status = ring.StatusJoining
		c.take(doc)
		const keys = 2000
		for i := range keys {
			name := nameOf([]string{"b2", "bucket"}[i%2], i)
			p := c.ring.Partition(name)
			owners := c.ring.Owners(p, c.n(name))
			for j, m := range owners {
				if i%10 != 0 || j == i/10%len(owners) { // one in ten is on one owner alone
					c.nodes[m].store.put(name, "v")
				}
			}
		}
		c.start()
		defer c.halt()
		next, err := doc.Begin(ring.Change{Leave: []string{c.nodes[0].uuid}})
		if err != nil {
			t.Fatal(err)
		}
		c.take(next)
		joins := c.nodes[4]
		gained := 0
		for p := range uint16(c.ring.Partitions()) {
			if c.ring.Gains(4, p, 3) {
				gained++
			}
		}
		synctest.Wait()
		if unsure := joins.manager().Status().Unsure; gained == 0 || unsure < gained {
			t.Errorf("%d partitions are unsure, %d are gained", unsure, gained)
		}
		began := time.Now()
		for left := 1; left > 0; {
			time.Sleep(time.Second)
			left = 0
			for _, n := range c.nodes {
				left += n.manager().PartitionsToCopy(next.Version)
			}
			if time.Since(began) > 10*time.Minute {
				t.Fatalf("after %v %d partitions are left", time.Since(began), left)
			}
		}
		c.mu.Lock()
		t.Logf("copied after %v; %d bytes of messages with keys, %d sent", time.Since(began), c.bytes[cluster.KindKeys], c.bytes[0])
		c.mu.Unlock()
		if joins.manager().Status().Unsure != 0 {
			t.Error("all was copied, and still there is doubt")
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

// Before the count begins nothing is proven, and the count is for one version.
func TestCopiedIsCountedAnew(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 4, 16, 3)
		c.start()
		defer c.halt()
		time.Sleep(time.Minute) // all have compared with all
		next, err := c.ring.Document().Begin(ring.Change{Leave: []string{c.nodes[0].uuid}})
		if err != nil {
			t.Fatal(err)
		}
		if c.nodes[1].manager().PartitionsToCopy(next.Version) == 0 {
			t.Error("copied for a ring that is not here yet")
		}
		c.take(next)
		if c.nodes[1].manager().PartitionsToCopy(next.Version) == 0 {
			t.Error("exchanges from before the count are counted")
		}
		time.Sleep(time.Minute)
		if left := c.nodes[1].manager().PartitionsToCopy(next.Version); left != 0 {
			t.Errorf("%d partitions are left after a minute", left)
		}
	})
}

// Who owns the keys of some buckets of a partition, and gets those of others, is not in doubt about the first. A cancelled
// change leaves no doubt, and a node that was there from the beginning gains nothing.
func TestWhatIsGained(t *testing.T) {
	c := newCluster(t, 5, 64, 1, 3)
	doc := c.ring.Document()
	doc.Members[4].Status = ring.StatusJoining
	c.take(doc)
	c.build()
	for _, n := range c.nodes {
		if s := n.manager().Status(); s.Unsure != 0 {
			t.Errorf("%s is unsure of %d partitions, and nothing has changed", n.uuid, s.Unsure)
		}
	}
	next, err := doc.Begin(ring.Change{Leave: []string{c.nodes[0].uuid}})
	if err != nil {
		t.Fatal(err)
	}
	c.take(next)
	part := 0
	for _, n := range c.nodes {
		p := n.manager().syncWithRing()
		for partition := range uint16(c.ring.Partitions()) {
			gains := c.ring.Gains(n.index, partition, 3)
			if n.manager().IsRecovering(partition) != gains {
				t.Errorf("%s gains partition %d: %v, and is unsure: %v", n.uuid, partition, gains, !gains)
			}
			if !gains && c.ring.Gains(n.index, partition, 1) {
				part++
				if !p.isMoving(partition) {
					t.Errorf("%s does not wait for the buckets that it gets of partition %d", n.uuid, partition)
				}
			}
		}
	}
	if part == 0 {
		t.Error("nobody gets some buckets of what it owns: the test shows nothing")
	}
	before, possible := next.Cancel()
	if !possible {
		t.Fatal("the change cannot be cancelled")
	}
	c.nodes = c.nodes[:4]
	c.take(before)
	for _, n := range c.nodes {
		k := n.manager()
		k.clearRecovered(k.syncWithRing())
		if s := k.Status(); s.Unsure != 0 || k.Copying().Partitions != 0 || len(n.unsure) != 0 {
			t.Errorf("%s after the change was cancelled: %+v, told %v", n.uuid, k.Copying(), n.unsure)
		}
	}
}

// A node that starts anew in the middle does not trust the copy that it has begun.
func TestRestartWhileCopying(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 5, 16)
		doc := c.ring.Document()
		doc.Members[4].Status = ring.StatusJoining
		c.take(doc)
		for i := range 500 {
			c.everywhere(nameOf("bucket", i), "v")
		}
		c.start()
		defer c.halt()
		next, err := doc.Begin(ring.Change{Dead: []string{c.nodes[0].uuid}})
		if err != nil {
			t.Fatal(err)
		}
		c.take(next)
		c.alive(true, 0) // nobody waits for the dead
		joins := c.nodes[4]
		for joins.manager().PartitionsToCopy(next.Version) > 0 {
			time.Sleep(time.Second)
		}
		joins.halt()
		joins.renew()
		gained := joins.manager().PartitionsToCopy(next.Version)
		if gained == 0 || joins.manager().Status().Unsure == 0 {
			t.Error("nothing is known of the copy after a restart, and it is trusted")
		}
		joins.start()
		time.Sleep(time.Minute)
		if left := joins.manager().PartitionsToCopy(next.Version); left != 0 || joins.manager().Status().Unsure != 0 {
			t.Errorf("%d partitions are left", left)
		}
	})
}

// A member may hear of an n_val after it has got the ring. Here only the owners for that n_val change.
func TestCopiedCountsByTheLatestNVals(t *testing.T) {
	c := newCluster(t, 3, 16, 3)
	gains := c.nodes[0]
	next, err := c.ring.Document().Begin(ring.Change{Place: map[string]ring.Place{gains.uuid: {Weight: 4}}})
	if err != nil {
		t.Fatal(err)
	}
	c.take(next)
	c.build()
	c.levels = []int{1, 3}
	c.alive(true)
	if gains.manager().PartitionsToCopy(next.Version) == 0 {
		t.Error("it has heard nobody, and says that it has the keys with n=1")
	}
}
