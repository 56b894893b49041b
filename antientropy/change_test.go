package antientropy

import (
	"testing"
	"testing/synctest"
	"time"

	"cartwheel/internal/cluster"
	"cartwheel/ring"
)

// firstLeaves begins the change by which the first node leaves.
func firstLeaves(t *testing.T, r *ring.Ring, uuid string) ring.Document {
	t.Helper()
	next, err := r.Document().Begin(ring.Change{Leave: []string{uuid}})
	if err != nil {
		t.Fatal(err)
	}
	return next
}

// A member with a full disk is one that an operator wants to let go. It cannot take the writes that it lacks.
func TestFencedOwnerCanLeave(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, 4, 3)
		c.nodes[0].store.fail = func(string) error { return &cluster.RefusedError{} }
		c.nodes[1].store.put(nameOf("bucket", 1), "v")
		c.start()
		defer c.halt()
		next := firstLeaves(t, c.ring, c.nodes[0].uuid)
		c.take(next)
		c.nodes[1].k().Copied(next.Version)
		time.Sleep(2 * time.Minute)
		if left := c.nodes[1].k().Copied(next.Version); left != 0 {
			t.Errorf("%d partitions are still to be copied", left)
		}
	})
}

// A goroutine reads the ring of copying, and gets the lock after another one has followed the ring of switching.
func TestOlderPlanComesLast(t *testing.T) {
	c := newCluster(t, 4, 16, 3)
	copying := firstLeaves(t, c.ring, c.nodes[0].uuid)
	c.take(copying)
	n, k := c.nodes[1], c.nodes[1].k()
	k.cfg.View = func() *cluster.View {
		old := n.view.Load()
		k.cfg.View = n.view.Load
		switching, _ := copying.Advance()
		c.take(switching)
		k.followRing()
		return old
	}
	k.followRing()
	if unsure := k.Status().Unsure; unsure != 0 {
		t.Errorf("%d partitions refuse reads after they were copied", unsure)
	}
}
