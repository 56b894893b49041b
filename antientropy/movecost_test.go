package antientropy

import (
	"context"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"cartwheel/internal/cluster"
	"cartwheel/ring"
)

// A new owner gets each object about once, although each present owner has it and compares itself with the new one.
//
//test:heavy
func TestMoveCostsOneCopy(t *testing.T) {
	t.Run("calm", func(t *testing.T) { moveOnce(t, 0) })
	t.Run("while clients write", func(t *testing.T) { moveOnce(t, 5*time.Millisecond) })
}

// moveOnce adds a node while a key is written every so often.
func moveOnce(t *testing.T, every time.Duration) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 5, 32)
		doc := c.ring.Document()
		doc.Members[4].Status = ring.StatusJoining
		c.take(doc)
		for _, n := range c.nodes {
			n.store.slow = time.Second // a page takes a while, so that exchanges meet
		}
		value := strings.Repeat("v", 1000)
		const keys = 4000
		for i := range keys {
			c.everywhere(nameOf("bucket", i), value)
		}
		c.start()
		defer c.halt()
		time.Sleep(time.Minute) // all have compared with all
		next, err := doc.Begin(ring.Change{})
		if err != nil {
			t.Fatal(err)
		}
		c.take(next)
		moved := 0 // bytes of the objects that somebody is to get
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
		joins, seen := c.nodes[4].manager(), Copying{}
		began := time.Now()
		for left := 1; left > 0; {
			time.Sleep(time.Second)
			left = 0
			for _, n := range c.nodes {
				left += n.manager().PartitionsToCopy(next.Version)
			}
			if s := joins.Copying(); seen.Keys == 0 {
				seen = s
			}
			if time.Since(began) > 10*time.Minute {
				t.Fatalf("after %v %d partitions are left", time.Since(began), left)
			}
		}
		t.Logf("status after a moment: %+v", seen)
		if seen.Partitions == 0 || seen.Keys < keys/10 || seen.Keys > keys || len(seen.From) == 0 {
			t.Error("the status does not say what is to come")
		}
		if s := joins.Copying(); s.Partitions != 0 || s.Keys != 0 || len(s.From) != 0 {
			t.Errorf("nothing is to come any more: %+v", s)
		}
		c.mu.Lock()
		defer c.mu.Unlock()
		wire := 0
		for _, bytes := range c.bytes {
			wire += bytes
		}
		hashes := c.bytes[cluster.KindRoots] + c.bytes[cluster.KindBranches] + c.bytes[cluster.KindLeaves]
		cost := float64(wire-hashes) / float64(moved) // hashes cost the same for a partition of any size
		t.Logf("%d bytes move; in %v %d bytes were sent beside %d of hashes, %.2f times as many", moved, time.Since(began), wire-hashes, hashes, cost)
		if cost > 1.15 {
			t.Errorf("each object went over the wire %.2f times", cost)
		}
	})
}
