package node_test

import (
	"net/http"
	"runtime"
	"testing"
	"testing/synctest"

	"cartwheel/internal/data/props"
	"cartwheel/internal/testkit/nodetest"
)

// A change of properties that arrives while the first view is being built must appear in the next
// view.
func TestPropertiesChangeWhileFirstViewIsBuilt(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		n := env.StartCluster(1)[0]
		change, err := props.ParseChange("", "b", []byte(`{"props":{"n_val":1}}`))
		if err != nil {
			t.Fatal(err)
		}
		synctest.Wait()
		// Simulate a node that has read the properties but has no view yet.
		n.ViewMu().Lock()
		first := n.ViewPointer().Swap(nil)
		applied := make(chan error)
		go func() {
			_, err := n.Props.Apply(change) // A node without a view refuses requests, but accepts changes from gossip.
			applied <- err
		}()
		for n.Props.Set().Placement() == first.Placement {
			runtime.Gosched()
		}
		for range 10_000 { // Give the change enough time to overtake the view.
			runtime.Gosched()
		}
		n.ViewPointer().Store(first)
		n.ViewMu().Unlock()
		if err := <-applied; err != nil {
			t.Fatal(err)
		}
		if n.View().Placement != n.Props.Set().Placement() {
			t.Error("the view lacks the change")
		}
	})
}

// prefixFunc is a fake store that only implements HasPrefix.
type prefixFunc func(prefix string) (bool, error)

func (f prefixFunc) HasPrefix(prefix string) (bool, error) { return f(prefix) }

func (prefixFunc) Hung() error { return nil }

// A new view may mark a member as down, so it must not wait while the store checks whether buckets
// are empty.
func TestViewUpdateDoesNotWaitForDisk(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		n := env.StartCluster(1)[0]
		synctest.Wait()
		checks := 0
		n.PropSync.Objects = prefixFunc(func(string) (bool, error) {
			checks++
			if !n.ViewMu().TryLock() {
				t.Error("the store is asked with the lock that the next view needs")
				return false, nil
			}
			n.ViewMu().Unlock()
			return false, nil
		})
		n.SetProps(http.StatusNoContent, "b", `{"n_val":1}`)
		if checks < 2 { // one check for the client's request, and one for the Merkle trees
			t.Errorf("the store was checked %d times, so the test proves nothing", checks)
		}
	})
}

func TestGossipDocumentsRejectInvalidData(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		n := env.StartCluster(1)[0]
		d := n.RingDocument()
		own, err := d.Encode()
		if err != nil || d.Merge(own) != nil {
			t.Errorf("a node's own document: %v, %v", err, d.Merge(own))
		}
		other := n.View().Ring.Document()
		other.N = 2
		data, err := other.Encode()
		if err != nil {
			t.Fatal(err)
		}
		for _, bad := range [][]byte{nil, []byte("?"), data} {
			if d.Merge(bad) == nil {
				t.Errorf("merged %q into the ring", bad)
			}
		}
		if n.Props.Merge([]byte("?")) == nil {
			t.Error("merged nonsense into the properties")
		}
	})
}

// Anti-entropy learns from the incarnation that a member has restarted, and has forgotten which
// owners missed its writes.
func TestViewShowsThatAPeerHasRestarted(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartCluster(2, nodetest.TwoPartitions)
		env.AwaitSettled(nodes...)
		peer := nodes[0].RingIndexOf(nodes[1])
		before := nodes[0].View().Lives[peer]

		nodes[1].Stop()
		env.Restart(nodes, 1)
		env.Await("the view to show the restart", func() bool { return nodes[0].View().Lives[peer] != before })
	})
}
