package antientropy

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"cartwheel/internal/cluster"
)

// The store reports corrupt records during the very scan that finds them. One scan must suffice,
// however many corrupt records there are.
func TestScanFindsCorruptRecords(t *testing.T) {
	c := newCluster(t, 1, 1)
	n := c.nodes[0]
	for i := range maxKnownCorrupt + 100 {
		n.store.put(nameOf("b", i), "v")
	}
	c.buildTrees()
	hot, late := nameOf("b", 7), nameOf("b", 3)
	n.store.corruptRecord(hot)
	n.manager().MarkCorrupt(0, hot)
	n.store.midScan = func() { _, _ = n.store.Get(0, hot) }
	if err := n.manager().trees.scanPartition(t.Context(), 0); err != nil || !n.manager().trees.localPartition(0).isKnownCorrupt(hot) {
		t.Fatalf("%v, known %v: a client that reads a corrupt record keeps its partition without trees", err,
			n.manager().trees.localPartition(0).isKnownCorrupt(hot))
	}
	n.checkTrees()

	// A record becomes corrupt after the scan has read it.
	n.store.midScan = func() {
		n.store.midScan = nil
		n.store.corruptRecord(late)
		_, _ = n.store.Get(0, late)
	}
	n.manager().trees.localPartition(0).requestScan()
	if err := n.manager().trees.scanPartition(t.Context(), 0); err == nil {
		t.Error("the trees were installed although a record became corrupt after the scan had read it")
	}
	if err := n.manager().trees.scanPartition(t.Context(), 0); err != nil || !n.manager().trees.localPartition(0).isKnownCorrupt(late) {
		t.Errorf("the next one: %v", err)
	}
	n.checkTrees()

	// More records are corrupt than are remembered by name.
	for i := range maxKnownCorrupt + 100 {
		n.store.corruptRecord(nameOf("b", i))
	}
	for range 2 {
		n.manager().MarkRecovering(0)
		if err := n.manager().trees.scanPartition(t.Context(), 0); err != nil {
			t.Fatal(err)
		}
		n.checkTrees()
	}
}

// A partition whose scan fails does not block the other partitions.
func TestFailingScanDoesNotBlockOtherPartitions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 2, 8)
		for i := range 100 {
			c.nodes[0].store.put(nameOf("b", i), "v")
		}
		c.nodes[0].store.scanErrs = map[uint16]error{0: errors.New("a corrupt block")}
		c.start()
		defer c.shutdown()
		if !waitFor(time.Minute, func() bool { return c.nodes[0].manager().Status().Rebuilding == 1 }) {
			t.Fatalf("%d partitions without trees", c.nodes[0].manager().Status().Rebuilding)
		}
		ring := c.ring
		if !waitFor(time.Minute, func() bool {
			for i := range 100 {
				name := nameOf("b", i)
				if o, _ := c.nodes[1].store.Get(ring.Partition(name), name); ring.Partition(name) != 0 && o.Missing() {
					return false
				}
			}
			return true
		}) {
			t.Error("the other partitions were not repaired")
		}
		c.nodes[0].store.mu.Lock()
		c.nodes[0].store.scanErrs = nil
		c.nodes[0].store.mu.Unlock()
		if !waitFor(time.Minute, func() bool { return c.countDivergent() == 0 }) {
			t.Errorf("%d replicas differ when it can be scanned", c.countDivergent())
		}
	})
}

// A record with a corrupt name belongs to no key. The real object is fetched from a peer, and the
// record does not make sessions fail.
func TestCorruptNamesAreIgnored(t *testing.T) {
	for _, first := range []int{0, 1} { // the node that starts the session
		t.Run(fmt.Sprint("node-", first), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := newCluster(t, 2, 4)
				for i := range 200 {
					c.putOnAllOwners(nameOf("b", i), "v")
				}
				s := c.nodes[0].store
				var garbage []string
				for i := range 5 {
					name := nameOf("b", i*17)
					p := c.ring.Partition(name)
					for _, bad := range []string{name[:len(name)-1] + "\x7f", "\xff" + name[1:], "\xff"} {
						if c.ring.Partition(bad) == p && bad[0] != 0xff {
							continue // This would be a valid name in the partition.
						}
						s.objects[p][bad] = s.objects[p][name]
						s.corrupt[bad] = true
						garbage = append(garbage, bad)
					}
					delete(s.objects[p], name)
				}
				c.buildTrees()
				ctx := context.Background()
				if err := c.nodes[first].manager().Exchange(ctx, c.nodes[1-first].uuid); err != nil {
					t.Fatal(err)
				}
				if err := c.nodes[first].manager().Exchange(ctx, c.nodes[1-first].uuid); err != nil {
					t.Errorf("the second session: %v", err)
				}
				s.mu.Lock()
				for p := range s.objects {
					for _, bad := range garbage {
						delete(s.objects[p], bad)
						delete(s.corrupt, bad)
					}
				}
				s.mu.Unlock()
				if c.countDivergent() != 0 {
					t.Errorf("%d replicas differ", c.countDivergent())
				}
				c.nodes[0].checkTrees()
			})
		})
	}
}

// A read-only owner does not block the recovery of another node. Its objects are received, although
// it cannot accept those that it lacks.
func TestRecoveryWithReadOnlyOwner(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, 16)
		for i := range 300 {
			c.putOnAllOwners(nameOf("b", i), "v")
			if i%3 == 0 {
				c.nodes[2].store.put(nameOf("b", i), "=only here")
			} else {
				c.nodes[0].store.put(nameOf("b", i), "=not there")
				c.nodes[1].store.put(nameOf("b", i), "=not there")
			}
		}
		want := make(map[string]bool)
		for i := range 300 {
			want[nameOf("b", i)] = i%3 == 0
		}
		c.nodes[2].store.failMerge = func(string) error {
			return &cluster.RefusedError{Failed: 1,
				Text: "the store is read-only"}
		}
		recovering := c.nodes[1]
		recovering.resetManager()
		recovering.manager().MarkAllRecovering()
		c.start()
		defer c.shutdown()
		if !waitFor(2*time.Minute, func() bool { return recovering.recoveringCount() == 0 }) {
			t.Fatalf("%d partitions are recovering as long as an owner is read-only", recovering.recoveringCount())
		}
		for name, readOnly := range want {
			p := c.ring.Partition(name)
			from := c.nodes[0].store
			if readOnly {
				from = c.nodes[2].store
			}
			theirs, _ := from.Get(p, name)
			ours, _ := recovering.store.Get(p, name)
			if !ours.Clock.Covers(theirs.Siblings[0].Dot) {
				t.Errorf("recovered without %q", name)
			}
		}
		for _, v := range recovering.manager().Status().Verified {
			if v.Member == "node-2" && !v.At.IsZero() {
				t.Errorf("partition %d is called verified with the read-only owner", v.Partition)
			}
		}
	})
}

// Fetched objects are stored before more are fetched, because the objects of one page of keys could
// need any amount of memory.
func TestFetchedObjectsAreStoredBeforeNextFetch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 2, 1)
		value := strings.Repeat("x", 1<<10)
		for i := range 2000 {
			if i%2 == 0 {
				c.nodes[0].store.put(nameOf("b", i), value)
			}
			c.nodes[1].store.put(nameOf("b", i), value)
		}
		c.buildTrees()
		last, fetches := 0, 0
		c.setCallFailure(func(_, _ string, kind cluster.Kind) error {
			if kind == cluster.KindFetch {
				had := 0
				for name := range c.nodes[0].store.digests() {
					if o, _ := c.nodes[0].store.Get(0, name); len(o.Siblings) == 2 || len(o.Clock) == 1 &&
						o.Clock[0].Actor.Run == 2 {
						had++
					}
				}
				if fetches++; fetches > 1 && had <= last {
					t.Errorf("fetch %d while what came before is not stored", fetches)
				}
				last = had
			}
			return nil
		})
		if err := c.nodes[0].manager().Exchange(t.Context(), "node-1"); err != nil || c.countDivergent() != 0 || fetches < 4 {
			t.Errorf("%v, %d replicas differ, %d fetches", err, c.countDivergent(), fetches)
		}
	})
}

// isKnownCorrupt reports whether the trees hold the record with corruptDigest.
func (p *partitionState) isKnownCorrupt(name string) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.corrupt[name]
}
