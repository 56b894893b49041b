package membership

// sleep-ok: all histories run in bubbles.

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"testing"
	"testing/synctest"
	"time"

	"cartwheel/ring"
)

// TestChangerHistories changes rings from several nodes at once while messages are lost, doubled and late, links are cut and
// processes die. Each ring that comes to a disk is checked (see saved). When all is healed, changes go on.
//
//test:heavy
func TestChangerHistories(t *testing.T) {
	histories := 16
	if os.Getenv("CARTWHEEL_E2E_LONG") != "" {
		histories = 40
	}
	for seed := range uint64(histories) {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { changerHistory(t, seed) })
		})
	}
}

func changerHistory(t *testing.T, seed uint64) {
	const nodes = 6
	w := found(t, seed)
	defer w.close()
	rng := rand.New(rand.NewPCG(seed, 2)) // of the schedule
	w.mu.Lock()
	w.drop, w.duplicate, w.delay = 0.2*rng.Float64(), 0.3*rng.Float64(), time.Duration(rng.Int64N(int64(time.Second)))
	w.mu.Unlock()
	for range 40 {
		i := 1 + rng.IntN(nodes)
		n := w.at(i)
		switch {
		case n == nil || n.former == nil:
			w.begin(i, 3)
		case rng.IntN(5) == 0:
			w.crash(n)
		case rng.IntN(6) == 0:
			w.isolate(n.addr, nodes, rng.IntN(3) == 0)
		default:
			w.wish(n, selfAt(1+rng.IntN(nodes)).UUID, rng.IntN(8))
		}
		time.Sleep(time.Duration(rng.Int64N(int64(8 * time.Second))))
	}
	w.mu.Lock()
	w.drop, w.duplicate, w.delay = 0, 0, 10*time.Millisecond
	clear(w.cut)
	w.mu.Unlock()
	for i := 1; i <= nodes; i++ {
		if n := w.at(i); n == nil || n.former == nil {
			w.begin(i, 3)
		}
	}
	time.Sleep(10 * time.Minute) // several changes may be due, one after the other
	w.allKnow()
}

// wish asks a member for a change, without waiting for what comes of it.
func (w *town) wish(n *formNode, uuid string, what int) {
	w.mu.Lock()
	c := n.changer
	w.mu.Unlock()
	if c == nil {
		return
	}
	w.ends.Go(func() {
		ctx := context.Background()
		switch what {
		case 0:
			_ = c.Cancel(ctx)
		case 1, 2:
			_ = c.Change(ctx, ring.Change{Leave: []string{uuid}})
		case 3:
			_ = c.Change(ctx, ring.Change{Dead: []string{uuid}})
		default:
			_ = c.Change(ctx, ring.Change{Place: map[string]ring.Place{uuid: {Weight: 1 + what}}})
		}
	})
}

// allKnow fails the test unless all have the same ring without an open change, or know that they were removed.
func (w *town) allKnow() {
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
	if _, reason := w.agreed(members); reason != "" {
		w.t.Errorf("in the end: %s", reason)
	}
}
