package membership

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"testing"
	"testing/synctest"
	"time"

	"cartwheel/internal/testkit/longtest"
	"cartwheel/ring"
)

// TestReconfigHistories requests changes on several nodes at once while messages are lost,
// duplicated and delayed, links fail, and processes crash. checkSavedRing checks each saved ring.
// After the faults are healed, the changes must complete.
func TestReconfigHistories(t *testing.T) {
	longtest.Heavy(t)
	histories := longtest.Sample(4, 16)
	if os.Getenv("CARTWHEEL_E2E_LONG") != "" {
		histories = 40
	}
	for seed := range uint64(histories) {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { runReconfigHistory(t, seed) })
		})
	}
}

func runReconfigHistory(t *testing.T, seed uint64) {
	const nodes = 6
	w := startThreeMembers(t, seed)
	defer w.close()
	rng := rand.New(rand.NewPCG(seed, 2)) // for the fault schedule
	w.mu.Lock()
	w.drop, w.duplicate, w.delay = 0.2*rng.Float64(), 0.3*rng.Float64(), time.Duration(rng.Int64N(int64(time.Second)))
	w.mu.Unlock()
	for range 40 {
		i := 1 + rng.IntN(nodes)
		n := w.node(i)
		switch {
		case n == nil || n.bootstrapper == nil:
			w.startNode(i, 3)
		case rng.IntN(5) == 0:
			w.crash(n)
		case rng.IntN(6) == 0:
			w.isolate(n.addr, nodes, rng.IntN(3) == 0)
		default:
			w.requestChange(n, nodeIdentity(1+rng.IntN(nodes)).UUID, rng.IntN(8))
		}
		time.Sleep(time.Duration(rng.Int64N(int64(8 * time.Second))))
	}
	w.mu.Lock()
	w.drop, w.duplicate, w.delay = 0, 0, 10*time.Millisecond
	clear(w.cut)
	w.mu.Unlock()
	for i := 1; i <= nodes; i++ {
		if n := w.node(i); n == nil || n.bootstrapper == nil {
			w.startNode(i, 3)
		}
	}
	time.Sleep(10 * time.Minute) // Several changes may have to run in sequence.
	w.checkConverged()
}

// requestChange starts one of several kinds of change on a member, and does not wait for the
// result. The command ends if the member crashes.
func (w *testCluster) requestChange(n *testNode, uuid string, choice int) {
	w.mu.Lock()
	c, ctx := n.reconfigurer, n.ctx
	w.mu.Unlock()
	if c == nil {
		return
	}
	n.commands.Go(func() {
		switch choice {
		case 0:
			_ = c.Cancel(ctx)
		case 1, 2:
			_ = c.Change(ctx, ring.Change{Leave: []string{uuid}})
		case 3:
			_ = c.Change(ctx, ring.Change{Dead: []string{uuid}})
		default:
			_ = c.Change(ctx, ring.Change{Place: map[string]ring.Place{uuid: {Weight: 1 + choice}}})
		}
	})
}

// The histories rely on a crash ending the node's commands. A surviving command would share the
// store and the simulated progress with the node's next process, which would then report a ring
// version that it does not have, and would never receive that ring.
func TestCrashEndsCommands(t *testing.T) {
	runWithCluster(t, func(t *testing.T, w *testCluster) {
		n := w.node(3)
		w.isolate(n.addr, 3, true)
		for range 2 { // One command would decide a ring, and the other would report its version.
			w.requestChange(n, n.uuid, 4)
		}
		synctest.Wait()
		w.crash(n)
		w.startNode(3, 3)
		w.isolate(n.addr, 3, false)
		time.Sleep(decisionTimeout) // A surviving command would retry for this long.
		if doc := w.waitForMembers(3, time.Minute); doc.Version != 1 {
			t.Errorf("a command of the crashed process has changed the ring to version %d", doc.Version)
		}
	})
}

// checkConverged fails the test unless each node either has the same final ring or has exited with
// ErrRemoved.
func (w *testCluster) checkConverged() {
	w.t.Helper()
	members := 0
	w.mu.Lock()
	for _, n := range w.nodes {
		switch {
		case n.err == nil:
			members++
		case !errors.Is(n.err, ErrRemoved):
			w.t.Errorf("%s ended with %v", n.uuid, n.err)
		}
	}
	w.mu.Unlock()
	if _, reason := w.commonRing(members); reason != "" {
		w.t.Errorf("in the end: %s", reason)
	}
}
