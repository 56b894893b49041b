package restarts

import (
	"fmt"
	"syscall"
	"testing"

	"cartwheel/internal/testkit/e2e"
)

// TestKillAllWithHints kills all five nodes at once under write load, while four of them store
// hints for the fifth. After the restart, no acknowledged write may be lost, and all hints must be
// delivered.
func TestKillAllWithHints(t *testing.T) {
	nodes := lab.StartCluster(t, 5)
	w := startWriteLoad(t, nodes)
	w.awaitWrites(t, 500)
	nodes[4].Kill()
	w.awaitWrites(t, 1000)
	hintCount := e2e.HintsPending(t, nodes[:4])
	if hintCount == 0 {
		t.Error("no node stores a hint, so the test proves nothing")
	}
	for _, n := range nodes {
		n.Signal(syscall.SIGKILL) // Signal all nodes before waiting for any of them.
	}
	for _, n := range nodes {
		n.Kill()
	}
	e2e.Restart(t, nodes, nodes...)
	w.awaitWrites(t, 500)
	w.Stop()
	e2e.Eventually(t, e2e.LongTimeout, "repair is complete", func() error { return e2e.CheckRepaired(t, nodes) })
	w.stopAndVerify(t)
	t.Attr("killed_all_with_hints", fmt.Sprintf("%d writes acknowledged, %d hints stored at the kill", w.Succeeded.Load(), hintCount))
}
