package antientropy

import (
	"math/rand/v2"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"cartwheel/internal/cluster"
)

func TestSure(t *testing.T) {
	const mark = 10
	for _, c := range []struct {
		what  string
		heard []uint64
		want  bool
	}{
		{"nobody else", nil, true},
		{"n=2, heard", []uint64{11}, true},
		{"n=2, not heard", []uint64{0}, false},
		{"n=2, heard before the mark", []uint64{9}, false},
		{"n=2, heard by an exchange that was begun as the mark was made", []uint64{10}, false},
		{"n=3, both heard", []uint64{11, 12}, true},
		{"n=3, one not heard", []uint64{11, 0}, false},
		{"n=5, one not heard", []uint64{11, 12, 13, 0}, false},
	} {
		if got := isRecovered(mark, c.heard); got != c.want {
			t.Errorf("%s: %v, want %v", c.what, got, c.want)
		}
	}
}

// wait lets time pass until what is true, at most for d, and says whether it became true.
func wait(d time.Duration, what func() bool) bool {
	for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(100 * time.Millisecond) {
		if what() {
			return true
		}
	}
	return what()
}

func (n *fakeNode) unsureCount() int { return n.manager().Status().Unsure }

// wipe empties the store of a node that is not running, and gives it a new life that knows.
func (n *fakeNode) wipe() {
	n.store.mu.Lock()
	for p := range n.store.objects {
		clear(n.store.objects[p])
	}
	n.store.mu.Unlock()
	n.renew()
	n.manager().MarkAllRecovering()
}

// A node that lost everything is unsure until it has all of it from both others.
func TestWipedNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, 16)
		for i := range 1000 {
			c.everywhere(nameOf("b", i), "v")
		}
		n := c.nodes[1]
		n.wipe()
		if !n.manager().IsRecovering(3) || !n.manager().IsRecovering(60_000) {
			t.Error("not all partitions are unsure")
		}
		c.start()
		defer c.halt()
		if !wait(time.Minute, func() bool {
			if n.unsureCount() < 16 && len(n.store.content()) == 0 {
				t.Error("a partition is sure before anything came")
			}
			return n.unsureCount() == 0
		}) {
			t.Fatalf("still unsure: %+v", n.manager().Status())
		}
		if c.unequal() != 0 {
			t.Errorf("sure although %d copies differ", c.unequal())
		}
		n.mu.Lock()
		defer n.mu.Unlock()
		if n.told < 2 || len(n.unsure) != 0 {
			t.Errorf("the node was told %d times, last %v", n.told, n.unsure)
		}
		// Both others had the half: what one sent, the other did not send again.
		if got := n.manager().Stats().RepairedHere; got > 1300 {
			t.Errorf("%d objects were merged for 1000 missing ones", got)
		}
	})
}

// A node stays unsure until it has heard each other owner, however long one is away: that one may have the only
// other copy of a write.
//
//test:heavy
func TestUnsureWaitsForOwners(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, 8)
		c.scatter(rand.New(rand.NewPCG(1, 1)), 200, 20)
		c.alive(false)
		n := c.nodes[0]
		n.manager().MarkAllRecovering()
		c.start()
		defer c.halt()
		if wait(5*time.Minute, func() bool { return n.unsureCount() < 8 }) {
			t.Fatal("sure without having asked anybody")
		}
		c.alive(true, 2)
		if wait(time.Hour, func() bool { return n.unsureCount() < 8 }) {
			t.Fatal("sure although one owner was not heard")
		}
		c.alive(true)
		if !wait(10*time.Second, func() bool { return n.unsureCount() == 0 }) {
			t.Fatalf("unsure although both others have answered: %+v", n.manager().Status())
		}
	})
}

// Which owner lacks a write may be known to one member only, in memory. So nothing counts as compared when any member
// has come or gone, until it was compared again; and that is soon.
func TestComingsAndGoingsAreCompared(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 4, 8)
		c.config.Interval = time.Hour // none of this is left to the regular exchanges
		for _, n := range c.nodes {
			n.renew()
		}
		c.start()
		defer c.halt()
		n := c.nodes[0]
		never := func() int { return n.manager().Status().Never }
		if !wait(10*time.Second, func() bool { return never() == 0 }) {
			t.Fatalf("%d copies were not compared after the start", never())
		}
		shared := map[string]int{}
		for _, v := range n.manager().Status().Verified {
			shared[v.Member]++
		}
		// Nothing is compared again before the test has looked.
		forgets := func(what string, change func()) {
			t.Helper()
			c.failing(func(string, string, cluster.Kind) error { return errCut })
			change()
			if got, want := never(), len(n.manager().Status().Verified); got != want {
				t.Errorf("%d copies of %d are unknown as a member %s", got, want, what)
			}
		}
		forgets("has gone", func() { c.alive(true, 3) })
		c.failing(func(from, to string, _ cluster.Kind) error {
			if from == "node-3" || to == "node-3" {
				return errCut
			}
			return nil
		})
		if !wait(10*time.Second, func() bool { return never() == shared["node-3"] }) {
			t.Errorf("%d copies are unknown, want the %d of the one that is away", never(), shared["node-3"])
		}
		// Nobody knows that this owner lacks the write: who knew was restarted.
		name := nameOf("b", 1)
		for i := 2; !c.ring.Owns(1, c.ring.Partition(name), 3) || !c.ring.Owns(0, c.ring.Partition(name), 3); i++ {
			name = nameOf("b", i)
		}
		n.store.put(name, "v")
		forgets("has returned", func() { c.alive(true) })
		c.failing(nil)
		if !wait(20*time.Second, func() bool { return never() == 0 }) {
			t.Fatalf("%d copies are unknown", never())
		}
		if o, _ := c.nodes[1].store.Get(c.ring.Partition(name), name); o.Missing() {
			t.Error("all is said to be compared, and an owner lacks a write")
		}
		// So quick a restart that nobody has missed the member.
		forgets("was restarted", func() {
			v := *n.view.Load()
			v.Lives = []uint64{0, 0, 7, 0}
			n.view.Store(&v)
			n.manager().Wake()
		})
	})
}

// All lose power at once: each is sure once it has heard the others, in whatever order they start.
func TestAllUnsureAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, 8)
		c.scatter(rand.New(rand.NewPCG(1, 1)), 300, 60)
		for _, n := range c.nodes {
			n.renew()
			n.manager().MarkAllRecovering()
		}
		c.alive(false)
		c.nodes[0].start()
		time.Sleep(10 * time.Second)
		c.alive(true, 2)
		c.nodes[1].start()
		time.Sleep(10 * time.Second)
		c.nodes[2].start()
		c.alive(true)
		defer c.halt()
		for _, n := range c.nodes {
			if !wait(time.Minute, func() bool { return n.unsureCount() == 0 }) {
				t.Errorf("%s is still unsure", n.uuid)
			}
		}
		if c.unequal() != 0 {
			t.Errorf("sure although %d copies differ", c.unequal())
		}
	})
}

// A partition that nobody else owns is sure at once.
func TestUnsureAlone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 1, 4)
		c.nodes[0].manager().MarkAllRecovering()
		c.start()
		defer c.halt()
		synctest.Wait()
		if c.nodes[0].unsureCount() != 0 || c.nodes[0].manager().IsRecovering(1) {
			t.Error("unsure although nobody could know better")
		}
	})
}

// An exchange that was begun before the mark does not clear it, wherever it was when the mark came.
func TestMarkDuringExchange(t *testing.T) {
	for _, kind := range []cluster.Kind{cluster.KindRoots, cluster.KindLeaves, cluster.KindKeys, cluster.KindFetch,
		cluster.KindEnd} {
		synctest.Test(t, func(t *testing.T) {
			c := newCluster(t, 2, 1)
			c.scatter(rand.New(rand.NewPCG(2, 2)), 200, 50)
			c.build()
			k := c.nodes[0].manager()
			k.MarkRecovering(0)
			c.build()
			marked := false
			c.fail = func(_, _ string, got cluster.Kind) error {
				if got == kind && !marked {
					marked = true
					k.setRecovering(0) // as a scan does that met a corrupt record: the trees stay
				}
				return nil
			}
			if err := k.Exchange(t.Context(), "node-1"); err != nil || !marked {
				t.Fatalf("kind %d: %v, marked %v", kind, err, marked)
			}
			if !k.IsRecovering(0) {
				t.Errorf("kind %d: the exchange under way cleared the mark", kind)
			}
			if err := k.Exchange(t.Context(), "node-1"); err != nil || k.IsRecovering(0) {
				t.Errorf("kind %d: unsure after a whole exchange, %v", kind, err)
			}
		})
	}
}

// An exchange whose trees are doubted while it goes on proves nothing.
func TestDoubtDuringExchange(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 2, 4)
		c.build()
		k := c.nodes[0].manager()
		c.fail = func(_, _ string, kind cluster.Kind) error {
			if kind == cluster.KindEnd {
				k.MarkRecovering(2)
				if err := k.scanPartition(t.Context(), 2); err != nil { // ready again, but not the same
					t.Error(err)
				}
			}
			return nil
		}
		if err := k.Exchange(t.Context(), "node-1"); err == nil {
			t.Error("no error")
		}
		for _, v := range k.Status().Verified {
			if v.At.IsZero() != (v.Partition == 2) {
				t.Errorf("%+v", v)
			}
		}
	})
}

// MarkRecovering does not believe the trees: they cannot tell that a record went bad under them.
func TestMarkUnsureScansAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 2, 1)
		for i := range 50 {
			c.everywhere(nameOf("b", i), "v")
		}
		c.build()
		n := c.nodes[0]
		n.store.damage(nameOf("b", 7))
		n.manager().MarkRecovering(0)
		if err := n.manager().Exchange(t.Context(), "node-1"); err == nil || !n.manager().IsRecovering(0) {
			t.Errorf("an exchange with the old trees made the partition sure: %v", err)
		}
		n.build()
		if err := n.manager().Exchange(t.Context(), "node-1"); err != nil {
			t.Error(err)
		}
		if c.unequal() != 0 {
			t.Error("the corrupt record was not repaired")
		}
	})
}

// Corrupt records are found by scrubbing, fetched from another owner, and the partition is unsure
// meanwhile.
func TestCorruptRecords(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, 8)
		for i := range 300 {
			c.everywhere(nameOf("b", i), "v")
		}
		c.start()
		defer c.halt()
		time.Sleep(5 * time.Second)
		n := c.nodes[2]
		for i := range 5 {
			n.store.damage(nameOf("b", i*11))
		}
		n.manager().Rebuild()
		if !wait(5*time.Second, func() bool { return n.unsureCount() > 0 }) {
			t.Fatal("no partition is unsure")
		}
		if !wait(time.Minute, func() bool { return n.unsureCount() == 0 }) {
			t.Fatalf("still unsure: %+v %+v", n.manager().Status(), n.manager().Stats())
		}
		// It fetches them, or another owner finds them missing and sends them.
		s := n.manager().Stats()
		mended := s.RepairedHere + c.nodes[0].manager().Stats().RepairedThere + c.nodes[1].manager().Stats().RepairedThere
		if c.unequal() != 0 || s.Corrupt != 5 || s.Lost != 0 || mended < 5 {
			t.Errorf("%d copies differ, %d mended, %+v", c.unequal(), mended, s)
		}
		time.Sleep(5 * time.Second)
		n.checkTrees()
	})
}

// A record that is corrupt everywhere does not keep its partition unsure for ever.
func TestHopelesslyCorrupt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 2, 1)
		for i := range 50 {
			c.everywhere(nameOf("b", i), "v")
		}
		lost, lost2 := nameOf("b", 3), nameOf("c", 1)
		c.nodes[0].store.put(lost2, "only here")
		for _, n := range c.nodes {
			n.store.damage(lost)
		}
		c.nodes[0].store.damage(lost2)
		c.nodes[0].manager().MarkCorrupt(0, lost)
		c.start()
		defer c.halt()
		if !wait(time.Minute, func() bool { return c.nodes[0].unsureCount() == 0 && c.nodes[1].unsureCount() == 0 }) {
			t.Fatalf("still unsure: %+v", c.nodes[0].manager().Status())
		}
		for range 20 {
			c.nodes[0].manager().MarkCorrupt(0, lost) // a client reads it
			time.Sleep(time.Second)
			if c.nodes[0].unsureCount() != 0 {
				t.Fatal("a known corrupt record makes the partition unsure again")
			}
		}
		// A write replaces it, and nothing need be scanned for that.
		before := c.nodes[0].manager().Stats()
		c.nodes[0].store.put(lost, "new")
		if !wait(time.Minute, func() bool {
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

// A corrupt record that is replaced before anybody knew of it makes the trees useless.
func TestLostUpdate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 1, 1)
		n := c.nodes[0]
		n.store.put(nameOf("b", 1), "v")
		c.build()
		n.store.damage(nameOf("b", 1))
		n.store.put(nameOf("b", 1), "w")
		if s := n.manager().Stats(); s.Lost != 1 || n.manager().Status().Rebuilding != 1 {
			t.Errorf("%+v", s)
		}
		c.build()
		n.checkTrees()
		// In the middle of a scan that may have met it before or after.
		n.store.damage(nameOf("b", 1))
		n.store.during = func() {
			n.store.during = nil
			n.store.put(nameOf("b", 1), "x")
		}
		if err := n.manager().scanPartition(t.Context(), 0); err == nil {
			t.Error("a scan is believed that may have met the corrupt record")
		}
		c.build()
		n.checkTrees()
		// One that is known: the scan lists it as corrupt, which it is not any more.
		n.store.damage(nameOf("b", 1))
		n.manager().MarkRecovering(0)
		c.build()
		n.manager().localPartition(0).requestScan()
		n.store.during = func() {
			n.store.during = nil
			n.store.put(nameOf("b", 1), "y")
		}
		_ = n.manager().scanPartition(t.Context(), 0)
		c.build()
		n.checkTrees()
		if n.manager().localPartition(0).knowsCorrupt(nameOf("b", 1)) {
			t.Error("a sound record is held to be corrupt")
		}
	})
}

// The hot path allocates nothing, and neither do updates.
func TestNoAllocations(t *testing.T) {
	c := newCluster(t, 1, 4)
	n := c.nodes[0]
	names := make([]string, 1000)
	for i := range names {
		names[i] = nameOf("b", i)
		n.store.put(names[i], "v")
	}
	c.build()
	n.manager().cfg.N = func(string) int { return 3 }
	digests := n.store.content()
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

// Dirty partitions are exchanged at once, with the owner that is dirty only.
func TestDirty(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, 8)
		for i := range 300 {
			c.everywhere(nameOf("b", i), "v")
		}
		c.start()
		defer c.halt()
		time.Sleep(time.Second)
		// Cut as well: an exchange that is just being chosen would count.
		c.failing(func(from, to string, _ cluster.Kind) error {
			if to == "node-1" || from == "node-1" {
				return errCut
			}
			return nil
		})
		c.alive(true, 1)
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
		c.failing(nil)
		c.alive(true)
		// Two pauses and the tick of a member that may be in another exchange.
		if !wait(8*time.Second, func() bool { return len(c.nodes[0].manager().Status().Dirty) == 0 }) {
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
		c.build()
		k := c.nodes[0].manager()
		k.MarkDirty("node-0", 2)
		for done, peer := range []string{"node-1", "node-2"} {
			if dirty := k.Status().Dirty; len(dirty) != 2-done {
				t.Errorf("before the session with %s, the marks are %v", peer, dirty)
			}
			if err := k.Exchange(t.Context(), peer); err != nil {
				t.Fatal(err)
			}
		}
		if dirty := k.Status().Dirty; len(dirty) != 0 {
			t.Errorf("after both sessions, the marks are %v", dirty)
		}
	})
}

// A failing exchange leaves the mark, and is tried again less and less often.
func TestDirtyUntilItSucceeds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 2, 4)
		c.start()
		defer c.halt()
		time.Sleep(time.Second)
		c.failing(func(string, string, cluster.Kind) error { return errCut })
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
		c.failing(nil)
		c.nodes[0].manager().Wake()
		if !wait(3*time.Second, func() bool { return len(c.nodes[0].manager().Status().Dirty) == 0 }) {
			t.Error("still dirty after the member returned")
		}
	})
}

// A mark made while an exchange is under way is not cleared by it.
func TestDirtyDuringExchange(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 2, 1)
		c.nodes[0].store.put(nameOf("b", 1), "v")
		c.build()
		k := c.nodes[0].manager()
		c.fail = func(_, _ string, kind cluster.Kind) error {
			if kind == cluster.KindEnd {
				k.MarkDirty("node-1", 0)
			}
			return nil
		}
		if err := k.Exchange(t.Context(), "node-1"); err != nil || len(k.Status().Dirty) != 1 {
			t.Errorf("%v, dirty %v", err, k.Status().Dirty)
		}
	})
}

// A node that does not own the partition hands the mark to an owner that is alive.
func TestDirtyHandedOver(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 5, 16)
		outsider := c.nodes[0]
		var p uint16
		for outsider.manager().currentPlacement().ownsPartition(p) {
			p++
		}
		owners := c.ring.Preference(p)[:3]
		lacking, heir, last := owners[0], owners[1], owners[2]
		name := nameOf("b", 0)
		for i := 0; c.ring.Partition(name) != p; i++ {
			name = nameOf("b", i)
		}
		c.nodes[heir].store.put(name, "v")
		c.start()
		defer c.halt()
		c.alive(true, owners...)
		time.Sleep(time.Second)
		outsider.manager().MarkDirty(c.nodes[lacking].uuid, p)
		outsider.manager().MarkDirty(outsider.uuid, p) // not an owner
		time.Sleep(10 * time.Second)
		if d := outsider.manager().Status().Dirty; len(d) != 1 {
			t.Fatalf("dirty at the outsider: %v", d)
		}
		c.failing(func(_, _ string, kind cluster.Kind) error {
			if kind == cluster.KindDirty {
				return errCut
			}
			return nil
		})
		c.alive(true, lacking, last)
		time.Sleep(time.Second)
		if d := outsider.manager().Status().Dirty; len(d) != 1 {
			t.Fatal("the mark is forgotten although nobody has it")
		}
		c.failing(nil)
		if !wait(5*time.Second, func() bool { return len(outsider.manager().Status().Dirty) == 0 }) {
			t.Fatal("the mark was not handed over")
		}
		if d := c.nodes[heir].manager().Status().Dirty; len(d) != 1 || d[0].Member != c.nodes[lacking].uuid {
			t.Fatalf("dirty at the heir: %v", d)
		}
		c.alive(true)
		if !wait(10*time.Second, func() bool { return len(c.nodes[heir].manager().Status().Dirty) == 0 }) {
			t.Fatal("still dirty")
		}
		if o, _ := c.nodes[lacking].store.Get(p, name); o.Missing() {
			t.Error("clean although the owner lacks the write")
		}
	})
}

// What this node itself lacks, it gets from each of the others.
func TestDirtySelf(t *testing.T) {
	c := newCluster(t, 3, 4)
	k := c.nodes[0].manager()
	k.MarkDirty("node-0", 1)
	var members []string
	for _, d := range k.Status().Dirty {
		members = append(members, d.Member)
	}
	if !slices.Equal(members, []string{"node-1", "node-2"}) {
		t.Errorf("dirty: %v", members)
	}
}

// Left alone, every pair is verified again and again, and differences do not last.
//
//test:heavy
func TestAlwaysOn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 5, 16)
		c.scatter(rand.New(rand.NewPCG(9, 9)), 300, 100)
		c.start()
		defer c.halt()
		time.Sleep(3 * time.Minute)
		if n := c.unequal(); n != 0 {
			t.Errorf("%d copies differ after 3 minutes", n)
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
			t.Errorf("%d exchanges in 10 minutes, want about 60", n)
		}
		if after.Rebuilds != before.Rebuilds || after.Drift != 0 {
			t.Errorf("%+v, then %+v", before, after)
		}
	})
}
