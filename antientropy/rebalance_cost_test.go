package antientropy

import (
	"context"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"cartwheel/internal/cluster"
	"cartwheel/internal/testkit/longtest"
	"cartwheel/ring"
)

// A new owner receives each object about once, although every current owner has the object and runs
// sessions with the new owner.
func TestNewOwnerReceivesEachObjectOnce(t *testing.T) {
	longtest.Heavy(t)
	t.Run("without writes", func(t *testing.T) { checkJoinTraffic(t, 0) })
	t.Run("while clients write", func(t *testing.T) { checkJoinTraffic(t, 5*time.Millisecond) })
}

// checkJoinTraffic adds a node and checks the bytes sent. If every is positive, a key is written at
// that interval in the meantime.
func checkJoinTraffic(t *testing.T, every time.Duration) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 5, 32)
		doc := c.ring.Document()
		doc.Members[4].Status = ring.StatusJoining
		c.setRing(doc)
		for _, n := range c.nodes {
			n.store.mergeDelay = time.Second // Slow merges make the sessions overlap.
		}
		value := strings.Repeat("v", 1000)
		const keys = 4000
		for i := range keys {
			c.putOnAllOwners(nameOf("bucket", i), value)
		}
		c.start()
		defer c.shutdown()
		time.Sleep(time.Minute) // All pairs of members have had a session.
		next, err := doc.Begin(ring.Change{})
		if err != nil {
			t.Fatal(err)
		}
		c.setRing(next)
		moved := 0 // the total size of the objects that new owners must receive
		for i := range keys {
			name := nameOf("bucket", i)
			p := c.ring.Partition(name)
			o, _ := c.nodes[c.ring.Preference(p)[0]].store.Get(p, name)
			for m := range c.nodes {
				if c.ring.Gains(m, p, 3) {
					moved += len(name) + o.Size()
				}
			}
		}
		c.mu.Lock()
		clear(c.bytes)
		c.mu.Unlock()
		if every > 0 {
			ctx, stop := context.WithCancel(t.Context())
			var writing sync.WaitGroup
			defer writing.Wait()
			defer stop()
			owned := c.ring
			writing.Go(func() {
				for i := 0; ctx.Err() == nil; i++ {
					name := nameOf("bucket", i*7%keys)
					p := owned.Partition(name)
					owners := owned.Owners(p, 3)
					c.nodes[owners[0]].store.put(name, value)
					o, _ := c.nodes[owners[0]].store.Get(p, name)
					for _, m := range owners[1:] {
						c.nodes[m].store.Merge(p, name, o, func(error) {})
					}
					time.Sleep(every)
				}
			})
		}
		joiner, seen := c.nodes[4].manager(), Copying{}
		start := time.Now()
		for left := 1; left > 0; {
			time.Sleep(time.Second)
			left = 0
			for _, n := range c.nodes {
				left += n.manager().PartitionsToCopy(next.Version)
			}
			if s := joiner.Copying(); seen.Keys == 0 {
				seen = s
			}
			if time.Since(start) > 10*time.Minute {
				t.Fatalf("after %v %d partitions are left", time.Since(start), left)
			}
		}
		t.Logf("status after a moment: %+v", seen)
		if seen.Partitions == 0 || seen.Keys < keys/10 || seen.Keys > keys || len(seen.From) == 0 {
			t.Error("Copying does not report the pending data")
		}
		if s := joiner.Copying(); s.Partitions != 0 || s.Keys != 0 || len(s.From) != 0 {
			t.Errorf("Copying reports pending data after the copy is complete: %+v", s)
		}
		c.mu.Lock()
		defer c.mu.Unlock()
		wire := 0
		for _, bytes := range c.bytes {
			wire += bytes
		}
		hashes := c.bytes[cluster.KindRoots] + c.bytes[cluster.KindBranches] + c.bytes[cluster.KindLeaves]
		cost := float64(wire-hashes) / float64(moved) // Exclude hashes, whose cost does not depend on the amount of data.
		t.Logf("%d bytes had to move; in %v, %d bytes were sent in addition to %d of hashes, %.2f times as many", moved, time.Since(start), wire-hashes, hashes, cost)
		if cost > 1.15 {
			t.Errorf("each object went over the wire %.2f times", cost)
		}
	})
}
