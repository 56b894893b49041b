package antientropy

import (
	"context"
	"math/rand/v2"
	"sync"
	"testing"
)

// naiveLeaves computes the leaves of a tree from scratch.
func naiveLeaves(keys map[string]uint64) (cells [leavesPerTree]summary) {
	for name, digest := range keys {
		h := hashName(name)
		cells[leafOfHash(h)].xor ^= mixHashes(h, digest)
		cells[leafOfHash(h)].count++
	}
	return cells
}

func TestTreeFollowsChanges(t *testing.T) {
	rnd := rand.New(rand.NewPCG(1, 1))
	keys := make(map[string]uint64)
	var tr tree
	for range 20_000 {
		name := nameOf("b", rnd.IntN(3000))
		after := rnd.Uint64() >> rnd.IntN(64) // occasionally 0
		if !tr.replaceDigest(hashName(name), keys[name], after) {
			t.Fatalf("change of %q from %x to %x is taken to be impossible", name, keys[name], after)
		}
		if keys[name] = after; after == 0 {
			delete(keys, name)
		}
	}
	want := naiveLeaves(keys)
	var root summary
	branches := tr.branchHashes()
	for b := range fanout {
		var sum summary
		for l, got := range tr.leafHashes(b) {
			c := want[b*fanout+l]
			if got != c.hash() {
				t.Fatalf("leaf %d of branch %d is %x, want %x", l, b, got, c.hash())
			}
			sum.xor, sum.count = sum.xor^c.xor, sum.count+c.count
		}
		if branches[b] != sum.hash() {
			t.Fatalf("branch %d is %x, want %x", b, branches[b], sum.hash())
		}
		root.xor, root.count = root.xor^sum.xor, root.count+sum.count
	}
	if tr.root != root || !tr.isConsistent() {
		t.Fatalf("root %v, want %v; possible %v", tr.root, root, tr.isConsistent())
	}
}

func TestTreeDetectsInconsistentChanges(t *testing.T) {
	h := hashName("x")
	for _, c := range []struct {
		what    string
		changes [][2]uint64
	}{
		{"removed what was not there", [][2]uint64{{5, 0}}},
		{"removed another digest than was added", [][2]uint64{{0, 5}, {6, 0}}},
	} {
		var tr tree
		ok := true
		for _, ch := range c.changes {
			ok = tr.replaceDigest(h, ch[0], ch[1])
		}
		if ok || tr.isConsistent() {
			t.Errorf("%s: not noticed", c.what)
		}
	}
}

// A key's contribution must depend on all bits of its name and digest, or differences could cancel
// out.
func TestMixHashesAvoidsCollisions(t *testing.T) {
	seen := make(map[uint64]bool)
	for a := range uint64(300) {
		for b := range uint64(300) {
			seen[mixHashes(a<<54, b)] = true
			seen[mixHashes(a, b<<54)] = true
		}
	}
	if len(seen) < 2*300*300-600 {
		t.Errorf("only %d different entries", len(seen))
	}
}

// The trees match the store even if partitions are rebuilt repeatedly while records change.
func TestTreesUnderConcurrentChanges(t *testing.T) {
	c := newCluster(t, 1, 4, 1, 3)
	n := c.nodes[0]
	n.manager().syncWithRing()
	var writers sync.WaitGroup
	for w := range 3 {
		writers.Go(func() {
			rnd := rand.New(rand.NewPCG(uint64(w), 2))
			for range 3000 {
				name := nameOf([]string{"b", "n1"}[rnd.IntN(2)], rnd.IntN(300))
				if rnd.IntN(4) == 0 {
					n.store.drop(name)
				} else {
					n.store.put(name, "=v")
				}
			}
		})
	}
	stop := make(chan struct{})
	var builder sync.WaitGroup
	builder.Go(func() {
		for {
			for p := range uint16(4) {
				if err := n.manager().trees.scanPartition(context.Background(), p); err != nil {
					t.Error(err)
				}
			}
			select {
			case <-stop:
				return
			default:
			}
		}
	})
	writers.Wait()
	close(stop)
	builder.Wait()
	n.checkTrees()
	if s := n.manager().Stats(); s.Drift != 0 || s.Rebuilds < 4 {
		t.Errorf("drift %d after %d rebuilds", s.Drift, s.Rebuilds)
	}
}

// A change during a scan is counted exactly once, whether or not the scan has already read the key.
func TestChangesDuringAScan(t *testing.T) {
	c := newCluster(t, 1, 1)
	n := c.nodes[0]
	for i := range 100 {
		n.store.put(nameOf("b", i*2), "v")
	}
	n.manager().syncWithRing()
	n.store.midScan = func() {
		for i := range 200 {
			switch i % 3 {
			case 0:
				n.store.put(nameOf("b", i), "=w")
			case 1:
				n.store.drop(nameOf("b", i))
			}
		}
	}
	for range 3 {
		if err := n.manager().trees.scanPartition(context.Background(), 0); err != nil {
			t.Fatal(err)
		}
		n.checkTrees()
	}
	if n.manager().Stats().Drift != 0 {
		t.Error("drift")
	}
}

// The old trees stay in use during a rebuild. During the first scan, the partition has no trees.
func TestOldTreesStayInUseDuringRebuild(t *testing.T) {
	c := newCluster(t, 1, 1)
	n := c.nodes[0]
	n.store.put(nameOf("b", 1), "v")
	n.manager().syncWithRing()
	part := n.manager().trees.localPartition(0)
	var ready []bool
	n.store.midScan = func() {
		_, r := part.treeStatus()
		ready = append(ready, r)
	}
	for range 2 {
		if err := n.manager().trees.scanPartition(context.Background(), 0); err != nil {
			t.Fatal(err)
		}
	}
	if len(ready) != 2 || ready[0] || !ready[1] {
		t.Errorf("ready during the scans: %v, want [false true]", ready)
	}
}
