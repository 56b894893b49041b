package antientropy

import (
	"context"
	"sync/atomic"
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
		c.nodes[1].manager().PartitionsToCopy(next.Version)
		time.Sleep(2 * time.Minute)
		if left := c.nodes[1].manager().PartitionsToCopy(next.Version); left != 0 {
			t.Errorf("%d partitions are still to be copied", left)
		}
	})
}

// A goroutine reads the ring of copying, and gets the lock after another one has followed the ring of switching.
func TestOlderPlanComesLast(t *testing.T) {
	c := newCluster(t, 4, 16, 3)
	copying := firstLeaves(t, c.ring, c.nodes[0].uuid)
	c.take(copying)
	n, k := c.nodes[1], c.nodes[1].manager()
	k.cfg.View = func() *cluster.View {
		old := n.view.Load()
		k.cfg.View = n.view.Load
		switching, _ := copying.Advance()
		c.take(switching)
		k.syncWithRing()
		return old
	}
	k.syncWithRing()
	if unsure := k.Status().Unsure; unsure != 0 {
		t.Errorf("%d partitions refuse reads after they were copied", unsure)
	}
}

// countingThrottle counts what a node pays.
type countingThrottle struct {
	testThrottle
	paid atomic.Int64
}

func (c *countingThrottle) Wait(ctx context.Context, n int) error {
	c.paid.Add(int64(n))
	return ctx.Err()
}

func TestSendersPayForWhatIsPulled(t *testing.T) {
	const keys = 1000
	c := newCluster(t, 3, 4, 3)
	k, throttle := c.nodes[0].manager(), &countingThrottle{}
	k.cfg.Throttle = throttle
	for i := range keys {
		c.nodes[0].store.put(nameOf("bucket", i), "v")
	}
	a := responder{manager: k, placement: k.syncWithRing(), from: c.nodes[1].uuid, member: 1}
	for partition := range uint16(4) {
		q := encodeKeys(0, keysRequest{id: treeID{partition, 3}, withObjects: true, leaves: allLeaves()})
		if _, err := a.serveKeys(newReader(q[len(newRequest(0)):])); err != nil {
			t.Fatal(err)
		}
	}
	if paid := throttle.paid.Load(); paid != keys {
		t.Errorf("the sender of %d objects has paid for %d", keys, paid)
	}
}
