package antientropy

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"cartwheel/ring"
)

// Records that a node does not own are known by partition: those that come, those that a scan finds,
// and those that the last life left. They are forgotten when they go.
func TestStrays(t *testing.T) {
	c := newCluster(t, 5, 16, 1, 3)
	c.build()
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
			if n.k().currentPlan().owns(p) {
				notAtN++
			} else {
				theirs++
			}
		}
	}
	if theirs == 0 || notAtN == 0 {
		t.Fatalf("%d keys of others, %d not owned at their n_val: the test shows nothing", theirs, notAtN)
	}
	check := func(when string, k *Keeper) []Stray {
		t.Helper()
		list, all := k.Strays()
		if !all {
			t.Errorf("%s: not all partitions are counted", when)
		}
		for _, s := range list {
			if s.Keys != want[s.Partition] {
				t.Errorf("%s: partition %d has %d strays, want %d", when, s.Partition, s.Keys, want[s.Partition])
			}
		}
		if len(list) != len(want) {
			t.Errorf("%s: strays in %d partitions, want %d", when, len(list), len(want))
		}
		return list
	}
	first := check("as they came", n.k())
	n.k().Rebuild()
	if _, all := n.k().Strays(); all {
		t.Error("strays are taken for counted while a scan is due")
	}
	n.build()
	if again := check("scanned", n.k()); !slices.Equal(first, again) {
		t.Error("the same strays have other sums after a scan")
	}
	saved := n.k().Save()
	n.renew()
	if !n.k().Load(saved, 7) {
		t.Fatal("the trees were not loaded")
	}
	if loaded := check("loaded", n.k()); !slices.Equal(first, loaded) {
		t.Error("the same strays have other sums after a restart")
	}
	for _, name := range names {
		if !c.ring.Owns(n.index, c.ring.Partition(name), bucketN(name)) {
			n.store.drop(name)
		}
	}
	clear(want)
	check("dropped", n.k())
}

// After a change a former owner learns for little what the present owners lack.
func TestCompareStrays(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 4, 4)
		const partition, keys = 2, 1000
		owners := c.ring.Owners(partition, 3)
		former, owner := c.nodes[owners[0]], c.nodes[owners[1]]
		var names []string
		size := 0
		for i := 0; len(names) < keys; i++ {
			if name := nameOf("bucket", i); c.ring.Partition(name) == partition {
				c.everywhere(name, strings.Repeat("v", 300))
				o, _ := former.store.Get(partition, name)
				size += len(name) + o.Size()
				names = append(names, name)
			}
		}
		doc := c.ring.Document()
		doc.Members[former.index].Status = ring.StatusLeft
		c.take(doc)
		c.build()
		compare := func() func(string) bool {
			t.Helper()
			same, err := former.k().CompareStrays(t.Context(), owner.uuid, partition, 3)
			if err != nil {
				t.Fatal(err)
			}
			return same
		}
		same := compare()
		if i := slices.IndexFunc(names, func(name string) bool { return !same(name) }); i >= 0 {
			t.Errorf("both have %s", names[i])
		}
		wire := 0
		for _, bytes := range c.bytes {
			wire += bytes
		}
		t.Logf("%d bytes are known to be there after %d bytes of messages", size, wire)
		if wire > size/100 {
			t.Error("that costs too much")
		}
		// A late hint is here alone. The owner has a later version of another key.
		late, later := names[17], names[400]
		former.store.put(late, "late")
		owner.store.put(later, "later")
		same = compare()
		if same(late) || same(later) {
			t.Error("objects that differ are taken for the same")
		}
		others := 0
		for _, name := range names {
			if !same(name) {
				others++
			}
		}
		if others > 20 {
			t.Errorf("%d of %d keys are taken for different, as 2 are", others, keys)
		}
		owner.k().MarkUnsure(partition)
		if _, err := former.k().CompareStrays(t.Context(), owner.uuid, partition, 3); err == nil {
			t.Error("an owner without trees has said what it has")
		}
		// The former owner is told nothing but hashes.
		if err := former.k().Exchange(t.Context(), owner.uuid); err == nil {
			t.Error("an exchange with somebody who owns nothing")
		}
	})
}

// A key stays in the tree of its former n_val until the next scan. The trees of the new one are equal without it.
func TestCompareStraysWaitsForTheScan(t *testing.T) {
	c := newCluster(t, 3, 4, 1, 2)
	c.build()
	name := nameOf("b2", 0)
	partition := c.ring.Partition(name)
	list := c.ring.Preference(partition)
	owner, former := c.nodes[list[0]], c.nodes[list[2]]
	former.store.put(name, "only here")
	former.k().Rebuild() // the bucket has n=1 now
	if same, err := former.k().CompareStrays(t.Context(), owner.uuid, partition, 1); err == nil && same(name) {
		t.Error("the owner is said to have a key that it lacks")
	}
}
