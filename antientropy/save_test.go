package antientropy

import (
	"bytes"
	"context"
	"encoding/binary"
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cespare/xxhash/v2"
)

// savedTrees returns the saved trees of a node that has keys with several n_vals, and the node's
// cluster.
func savedTrees(t testing.TB) ([]byte, *fakeCluster) {
	c := newCluster(t, 2, 16, 1, 2, 3)
	c.putDivergentKeys(rand.New(rand.NewPCG(1, 1)), 400, 100)
	c.buildTrees()
	return c.nodes[0].manager().Save(), c
}

func TestSaveAndLoad(t *testing.T) {
	data, c := savedTrees(t)
	n := c.nodes[0]
	before := n.manager()
	n.resetManager()
	if !n.manager().Load(data, 7) {
		t.Fatal("refused")
	}
	n.manager().syncWithRing()
	if s := n.manager().Status(); s.Rebuilding != 0 {
		t.Errorf("%d partitions are rebuilt", s.Rebuilding)
	}
	n.checkTrees()
	for p := range before.trees.allPartitions() {
		if !equalTrees(before.trees.localPartition(uint16(p)).trees, n.manager().trees.localPartition(uint16(p)).trees) {
			t.Errorf("the loaded trees of partition %d differ", p)
		}
	}
	n.store.put(nameOf("b", 5), "new")
	n.checkTrees()
	if again := n.manager().Save(); bytes.Equal(again, data) {
		t.Error("a change after Load is not saved")
	}
}

// Loaded trees receive updates even before the ring is known.
func TestLoadBeforeTheRing(t *testing.T) {
	data, c := savedTrees(t)
	n := c.nodes[0]
	view := n.view.Swap(nil)
	n.resetManager()
	if !n.manager().Load(data, 7) {
		t.Fatal("refused")
	}
	n.store.put(nameOf("b", 5), "new")
	n.store.put(nameOf("n3", 3), "=new")
	n.view.Store(view)
	n.manager().syncWithRing()
	n.checkTrees()
}

// Trees that may be wrong after a restart are either not saved or not loaded.
func TestOnlyValidTreesSurviveRestart(t *testing.T) {
	_, c := savedTrees(t)
	n := c.nodes[0]
	n.store.corruptRecord(n.store.sortedNames(3)[0])
	n.manager().trees.localPartition(3).requestScan()
	n.buildTrees()
	n.manager().MarkRecovering(5)
	n.manager().trees.localPartition(7).requestScan()
	data := n.manager().Save()
	n.resetManager()
	n.manager().MarkRecovering(9) // as if the mark had been persisted
	if !n.manager().Load(data, 7) {
		t.Fatal("refused")
	}
	n.manager().syncWithRing()
	for p := range uint16(16) {
		_, ready := n.manager().trees.localPartition(p).treeStatus()
		if want := p != 3 && p != 5 && p != 7 && p != 9; ready != want {
			t.Errorf("partition %d: ready %v, want %v", p, ready, want)
		}
	}
}

func TestLoadRefuses(t *testing.T) {
	data, c := savedTrees(t)
	sealed := func(b []byte) []byte { return binary.BigEndian.AppendUint64(b, xxhash.Sum64(b)) }
	body := data[:len(data)-8]
	damaged := bytes.Clone(data)
	damaged[len(damaged)/2] ^= 1
	for _, r := range []struct {
		what   string
		data   []byte
		former uint64
	}{
		{"another run", data, 8},
		{"no run", data, 0},
		{"nothing", nil, 7},
		{"a bit flipped", damaged, 7},
		{"cut short", data[:len(data)-1], 7},
		{"cut short, with a checksum", sealed(bytes.Clone(body[:len(body)-1])), 7},
		{"more than there should be", sealed(append(bytes.Clone(body), 0)), 7},
		{"another format", sealed(append([]byte("cwtrees2"), body[8:]...)), 7},
	} {
		n := c.nodes[0]
		n.resetManager()
		if n.manager().Load(r.data, r.former) {
			t.Errorf("%s: loaded", r.what)
		}
		n.manager().syncWithRing()
		if s := n.manager().Status(); s.Rebuilding != 16 {
			t.Errorf("%s: %d partitions are rebuilt, want 16", r.what, s.Rebuilding)
		}
	}
}

// Saved trees with a different number of partitions belong to another cluster, and are discarded.
func TestLoadOfAnotherRing(t *testing.T) {
	data, _ := savedTrees(t)
	c := newCluster(t, 2, 8)
	n := c.nodes[0]
	if !n.manager().Load(data, 7) {
		t.Fatal("refused")
	}
	n.manager().syncWithRing()
	if s := n.manager().Status(); s.Rebuilding != 8 {
		t.Errorf("%d partitions are rebuilt, want all", s.Rebuilding)
	}
}

// After a clean restart, a node scans nothing and finds nothing to repair.
func TestCleanRestartNeedsNoScan(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, 16)
		for i := range 300 {
			c.putOnAllOwners(nameOf("b", i), "v")
		}
		c.start()
		time.Sleep(10 * time.Second)
		n := c.nodes[0]
		n.shutdown()
		data := n.manager().Save()
		n.resetManager()
		if !n.manager().Load(data, 7) {
			t.Fatal("refused")
		}
		scans := n.store.scans.Load()
		n.start()
		defer c.shutdown()
		time.Sleep(2 * time.Minute)
		if s := n.manager().Stats(); n.store.scans.Load() != scans || s.Rebuilds != 0 || s.Exchanges == 0 {
			t.Errorf("%d scans, %+v", n.store.scans.Load()-scans, s)
		}
	})
}

// FuzzLoad checks that Load accepts only data that Save would write.
func FuzzLoad(f *testing.F) {
	head := append(binary.BigEndian.AppendUint64([]byte(saveFormat), 7), 4)
	c := newCluster(f, 1, 4, 1, 3)
	n := c.nodes[0]
	n.store.put(nameOf("b", 1), "v")
	n.store.put(nameOf("n1", 2), "v")
	c.buildTrees()
	data := n.manager().Save()
	f.Add(data[len(head) : len(data)-8])
	f.Add([]byte{})
	f.Fuzz(func(t *testing.T, b []byte) {
		b = append(bytes.Clone(head), b...)
		b = binary.BigEndian.AppendUint64(b, xxhash.Sum64(b))
		n.resetManager()
		if !n.manager().Load(b, 7) {
			return
		}
		if got := n.manager().Save(); !bytes.Equal(got, b) {
			t.Errorf("loaded %x, saved %x", b, got)
		}
	})
}

// A node that was stopped before it had a ring has saved no partitions, and scans all of them after
// its next start.
func TestLoadTreesSavedWithoutRing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, c := savedTrees(t)
		n := c.nodes[0]
		view := n.view.Swap(nil)
		n.resetManager()
		nothing := n.manager().Save()
		n.resetManager()
		if !n.manager().Load(nothing, 7) {
			t.Fatal("refused")
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		time.AfterFunc(time.Second, func() { n.view.Store(view) })
		if err := n.manager().Run(ctx); err != nil {
			t.Fatal(err)
		}
		n.checkTrees()
	})
}
