package antientropy

import (
	"strings"
	"testing"

	"cartwheel/internal/cluster"
)

func TestConfig(t *testing.T) {
	_, err := New(Config{MaxExchanges: -1, Pause: -1})
	if err == nil {
		t.Fatal("New accepted an invalid configuration")
	}
	for _, want := range []string{"View is", "N is", "Store is", "Sender is", "Throttle is", "Call is",
		"MaxExchanges must be positive, got -1", "pause must be positive, got -1ns"} {
		if !strings.Contains(err.Error(), want) {
			t.Errorf("%q does not name %q", err, want)
		}
	}
}

// Before the ring is known, sessions are refused, but a recovering mark is kept.
func TestWithoutARing(t *testing.T) {
	c := newCluster(t, 2, 4)
	n := c.nodes[0]
	view := n.view.Swap(nil)
	n.resetManager()
	mgr := n.manager()
	mgr.Update(1, "x", 0, 5, false)
	mgr.MarkRecovering(1)
	mgr.MarkDirty("node-1", 1)
	mgr.Rebuild()
	mgr.Wake()
	if err := mgr.Exchange(t.Context(), "node-1"); err == nil {
		t.Error("a session without a ring")
	}
	if response, err := mgr.Serve("node-1", cluster.KindEndSession, newRequest(1)); err != nil || outcome(response[0]) != outcomeRefused {
		t.Errorf("served without a ring: %v, %v", response, err)
	}
	if s := mgr.Status(); len(s.Verified) != 0 {
		t.Errorf("%+v", s)
	}
	n.view.Store(view)
	n.buildTrees()
	if !mgr.IsRecovering(1) || mgr.Status().Rebuilding != 0 {
		t.Errorf("%+v", mgr.Status())
	}
	if err := mgr.Close(); err != nil || mgr.Close() != nil {
		t.Error("Close")
	}
}
