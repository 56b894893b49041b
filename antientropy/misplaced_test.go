package antientropy

import (
	"slices"
	"testing"
)

// Misplaced records are counted by partition, whether they arrive by a commit, are found by a scan,
// or are in saved trees. The counts drop when the records are removed.
func TestMisplacedRecords(t *testing.T) {
	c := newCluster(t, 5, 16, 1, 3)
	c.buildTrees()
	n := c.nodes[0]
	want := map[uint16]int64{}
	var theirs, notAtN int
	var names []string
	for i := range 500 {
		for _, bucket := range []string{"b", "n1"} {
			name := nameOf(bucket, i)
			names = append(names, name)
			n.store.put(name, "v")
			p := c.ring.Partition(name)
			if c.ring.Owns(n.index, p, bucketN(name)) {
				continue
			}
			want[p]++
			if n.manager().currentPlacement().ownsPartition(p) {
				notAtN++
			} else {
				theirs++
			}
		}
	}
	if theirs == 0 || notAtN == 0 {
		t.Fatalf("%d keys of others, %d not owned at their n_val: the test shows nothing", theirs, notAtN)
	}
	check := func(when string, mgr *Manager) []Misplaced {
		t.Helper()
		list, all := mgr.MisplacedRecords()
		if !all {
			t.Errorf("%s: not all partitions are counted", when)
		}
		for _, s := range list {
			if s.Keys != want[s.Partition] {
				t.Errorf("%s: partition %d has %d misplaced records, want %d", when, s.Partition, s.Keys, want[s.Partition])
			}
		}
		if len(list) != len(want) {
			t.Errorf("%s: misplaced records in %d partitions, want %d", when, len(list), len(want))
		}
		return list
	}
	first := check("after the commits", n.manager())
	n.manager().Rebuild()
	if _, all := n.manager().MisplacedRecords(); all {
		t.Error("the count of misplaced records is complete although a scan is pending")
	}
	n.buildTrees()
	if again := check("scanned", n.manager()); !slices.Equal(first, again) {
		t.Error("the same misplaced records have other sums after a scan")
	}
	saved := n.manager().Save()
	n.resetManager()
	if !n.manager().Load(saved, 7) {
		t.Fatal("the trees were not loaded")
	}
	if loaded := check("loaded", n.manager()); !slices.Equal(first, loaded) {
		t.Error("the same misplaced records have other sums after a restart")
	}
	for _, name := range names {
		if !c.ring.Owns(n.index, c.ring.Partition(name), bucketN(name)) {
			n.store.drop(name)
		}
	}
	clear(want)
	check("dropped", n.manager())
}

func TestKeys(t *testing.T) {
	n := newCluster(t, 5, 16, 1, 3).nodes[0]
	for i := range 100 {
		n.store.put(nameOf("b", i), "v")
	}
	if keys, known := n.manager().Keys(); known {
		t.Errorf("%d keys are reported before the trees are built", keys)
	}
	n.buildTrees()
	n.store.put(nameOf("b", 0), "overwritten")
	n.store.put(nameOf("n1", 0), "v")
	if keys, known := n.manager().Keys(); !known || keys != 101 {
		t.Errorf("Keys() = %d, %v, want 101", keys, known)
	}
}
