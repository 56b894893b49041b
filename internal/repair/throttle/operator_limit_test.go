package throttle

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// Nothing moves while paused, a limit applies to all callers together, and a change takes effect
// immediately for callers that are waiting.
func TestOperatorLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		th := New(Config{Floor: 2000, Ceiling: 2000})
		ctx, cancel := context.WithCancel(t.Context())
		var moved atomic.Int64
		var wg sync.WaitGroup
		for range 3 {
			wg.Go(func() {
				for th.Move(ctx, 64) == nil {
					moved.Add(64)
				}
			})
		}
		for _, step := range []struct {
			paused           bool
			maxRate          float64
			wantMin, wantMax int64 // objects moved in 100 s
		}{
			{false, 0, 199_000, 201_000},
			{true, 0, 0, 3 * 64}, // only the batches that had already passed the limit
			{false, 10, 900, 1500},
			{true, 10, 0, 3 * 64},
			{false, 1e6, 199_000, 201_000},
			{false, 0, 199_000, 201_000},
		} {
			th.SetOperatorLimit(step.paused, step.maxRate)
			before := moved.Load()
			time.Sleep(100 * time.Second)
			if n := moved.Load() - before; n < step.wantMin || n > step.wantMax {
				t.Errorf("%+v: %d objects", step, n)
			}
		}
		th.SetOperatorLimit(true, 0)
		if err := th.Wait(ctx, 1); err != nil {
			t.Errorf("reading while paused: %v", err)
		}
		cancel()
		wg.Wait()
		if err := th.Move(ctx, 1); !errors.Is(err, context.Canceled) {
			t.Errorf("after the end: %v", err)
		}
	})
}

func TestAbandonedMovesDoNotDelayLaterOnes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		th, start := New(Config{Floor: 2000, Ceiling: 2000}), time.Now()
		th.SetOperatorLimit(false, burst/16)
		var moves sync.WaitGroup
		for i := range 5 {
			moves.Go(func() {
				ctx, cancel := context.WithTimeout(t.Context(), time.Duration(i+1)*time.Second)
				defer cancel()
				if err := th.Move(ctx, 2*burst); !errors.Is(err, context.DeadlineExceeded) {
					t.Errorf("got %v, want a timeout", err)
				}
			})
			synctest.Wait() // The moves give up in the order in which they have queued.
		}
		moves.Wait()
		if err := th.Move(t.Context(), burst); err != nil || time.Since(start) > 17*time.Second {
			t.Errorf("the move ended after %v with %v, want 16s", time.Since(start), err)
		}
	})
}
