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

// beginLeave returns the first ring of a membership change in which the given member leaves.
func beginLeave(t *testing.T, r *ring.Ring, uuid string) ring.Document {
	t.Helper()
	next, err := r.Document().Begin(ring.Change{Leave: []string{uuid}})
	if err != nil {
		t.Fatal(err)
	}
	return next
}

// An operator must be able to remove a member with a full disk, although it refuses the writes that
// it lacks.
func TestReadOnlyOwnerCanLeave(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, 4, 3)
		c.nodes[0].store.failMerge = func(string) error { return &cluster.RefusedError{} }
		c.nodes[1].store.put(nameOf("bucket", 1), "v")
		c.start()
		defer c.shutdown()
		next := beginLeave(t, c.ring, c.nodes[0].uuid)
		c.setRing(next)
		c.nodes[1].manager().PartitionsToCopy(next.Version)
		time.Sleep(2 * time.Minute)
		if left := c.nodes[1].manager().PartitionsToCopy(next.Version); left != 0 {
			t.Errorf("%d partitions are still to be copied", left)
		}
	})
}

// A goroutine reads the ring of the copying stage, and gets the lock only after another goroutine
// has applied the ring of the switching stage.
func TestOlderRingIsNotAppliedAfterNewerOne(t *testing.T) {
	c := newCluster(t, 4, 16, 3)
	copying := beginLeave(t, c.ring, c.nodes[0].uuid)
	c.setRing(copying)
	n, mgr := c.nodes[1], c.nodes[1].manager()
	mgr.cfg.View = func() *cluster.View {
		old := n.view.Load()
		mgr.cfg.View = n.view.Load
		switching, _ := copying.Advance()
		c.setRing(switching)
		mgr.syncWithRing()
		return old
	}
	mgr.syncWithRing()
	if recovering := mgr.Status().Unsure; recovering != 0 {
		t.Errorf("%d partitions refuse reads after they were copied", recovering)
	}
}

// countingThrottle counts the objects that are charged to it.
type countingThrottle struct {
	testThrottle
	charged atomic.Int64
}

func (c *countingThrottle) Wait(ctx context.Context, n int) error {
	c.charged.Add(int64(n))
	return ctx.Err()
}

func TestPulledObjectsAreThrottledAtSender(t *testing.T) {
	const keys = 1000
	c := newCluster(t, 3, 4, 3)
	mgr, throttle := c.nodes[0].manager(), &countingThrottle{}
	mgr.cfg.Throttle = throttle
	for i := range keys {
		c.nodes[0].store.put(nameOf("bucket", i), "v")
	}
	a := responder{manager: mgr, placement: mgr.syncWithRing(), from: c.nodes[1].uuid, member: 1}
	for partition := range uint16(4) {
		q := encodeKeys(0, keysRequest{id: treeID{partition, 3}, withObjects: true, leaves: allLeaves()})
		if _, err := a.serveKeys(newReader(q[len(newRequest(0)):])); err != nil {
			t.Fatal(err)
		}
	}
	if charged := throttle.charged.Load(); charged != keys {
		t.Errorf("%d objects were sent, but the throttle counted %d", keys, charged)
	}
}
