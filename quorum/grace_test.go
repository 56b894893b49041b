package quorum

import (
	"context"
	"testing"
	"time"

	"cartwheel/internal/cluster"
)

// watchGrace returns a function that reports whether the node's requests delay reaping.
func watchGrace(n *testNode) (delaysReaping func() bool) {
	grace := new(cluster.Grace)
	n.coordinator.cfg.Grace = grace

	cancelled, cancel := context.WithCancel(context.Background())
	cancel()
	return func() bool { return grace.Wait(cancelled) != nil }
}

// A copy that is still in flight after the response could bring back a reaped value, or arrive
// after rebalancing has copied its partition.
func TestCopiesInFlightDelayReapingAndRingChanges(t *testing.T) {
	written := newObject(9, "v")

	for name, tc := range map[string]struct {
		receiver int
		request  func(n *testNode, nodes []*testNode) error
	}{
		"a put": {0, func(n *testNode, _ []*testNode) error {
			return n.update(newPutRequest("v", oneReplicaOptions(), nil))
		}},
		"a put that a fallback node coordinates": {3, func(n *testNode, nodes []*testNode) error {
			n.cluster.takeDown(nodes[:3]...)
			return n.update(newPutRequest("v", oneReplicaOptions(), nil))
		}},
		"a read repair": {0, func(n *testNode, _ []*testNode) error {
			n.seed(testKey, written)
			_, err := n.get(strictOptions(3))
			return err
		}},
		"the repair after a session's search": {0, func(n *testNode, nodes []*testNode) error {
			nodes[3].seedHint(n, written)
			_, err := n.coordinator.Get(context.Background(), newSessionRead(written))
			return err
		}},
	} {
		runWithOwners(t, name, func(t *testing.T, c *testCluster, nodes []*testNode) {
			n := nodes[tc.receiver]
			delaysReaping := watchGrace(n)
			nextRing := c.ring.Version() + 1
			c.delayCallsTo(100*time.Millisecond, nodes...)

			mustSucceed(t, tc.request(n, nodes))
			time.Sleep(50 * time.Millisecond)
			if !delaysReaping() || n.coordinator.Drained(nextRing) {
				t.Error("the request counts as finished while a copy is in flight")
			}

			time.Sleep(time.Minute)
			if delaysReaping() || !n.coordinator.Drained(nextRing) {
				t.Error("the request has never finished")
			}
		})
	}
}

// Otherwise a value from the first read could be deleted and reaped before a later step stores it.
func TestReapingWaitsBetweenTheStepsOfARequest(t *testing.T) {
	for name, request := range map[string]func(n *testNode) error{
		"a put that reads first": func(n *testNode) error {
			n.interrupt()
			return n.update(newPutRequest("v", strictOptions(3), nil))
		},
		"a session's search": func(n *testNode) error {
			_, err := n.coordinator.Get(context.Background(), newSessionRead(newObject(9, "v")))
			return err
		},
		"a read of wanted owners": func(n *testNode) error {
			_, err := n.get(wantingOptions())
			return err
		},
	} {
		runWithOwners(t, name, func(t *testing.T, _ *testCluster, nodes []*testNode) {
			n := nodes[0]
			delaysReaping := watchGrace(n)

			// Each step loads a view before it takes a hold of its own.
			n.changeView(func(*View) {
				hasRead := n.links[n.index].reads.Load() > 0
				if hasRead && !delaysReaping() {
					t.Error("a tombstone could be reaped between two steps")
				}
			})

			mustSucceed(t, request(n))
			if delaysReaping() {
				t.Error("the finished request still delays reaping")
			}
		})
	}
}

func TestRejectedRequestDelaysNothing(t *testing.T) {
	runCluster(t, 3, 3, func(t *testing.T, c *testCluster) {
		n := c.nodes[0]
		delaysReaping := watchGrace(n)
		n.coordinator.cfg.MaxInFlight = 0

		_, err := n.put("v", strictOptions(3))
		wantError(t, err, ErrOverloaded)
		if delaysReaping() || !n.coordinator.Drained(c.ring.Version()+1) {
			t.Error("the request is still open")
		}
	})
}

// In the opposite order, the ring could change and count as drained between the two steps.
func TestRequestIsOpenBeforeItConfirmsItsRing(t *testing.T) {
	runCluster(t, 3, 3, func(t *testing.T, c *testCluster) {
		n := c.nodes[0]
		var wasDrained bool
		n.changeView(func(v *View) { wasDrained = n.coordinator.Drained(v.Ring.Version() + 1) })

		n.mustUpdate(t, newPutRequest("v", strictOptions(3), nil))
		if wasDrained {
			t.Error("the put was not open yet when it last checked its ring")
		}
	})
}
