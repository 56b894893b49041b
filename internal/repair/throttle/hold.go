package throttle

import (
	"context"
	"time"

	"golang.org/x/time/rate"
)

// hold is what an operator allows. It never changes: another one takes its place, and ended tells those who wait.
type hold struct {
	paused  bool
	limiter *rate.Limiter // nil: no limit
	ended   chan struct{}
}

// Hold sets what may be moved, whatever the clients do: nothing while paused, and else at most so many objects per second;
// 0 means no limit but the throttle's own. Those who wait already go by it at once. What is only read goes on.
func (t *Throttle) Hold(paused bool, most float64) {
	next := &hold{paused: paused, ended: make(chan struct{})}
	if most > 0 {
		next.limiter = rate.NewLimiter(rate.Limit(most), burst)
	}
	if old := t.held.Swap(next); old != nil {
		close(old.ended)
	}
}

// AbandonIf has those whom an operator holds up ask f every second, and give up with its error. It is called before any Move.
func (t *Throttle) AbandonIf(f func() error) { t.abandon = f }

// Move is [Throttle.Wait] for objects that are copied, which an operator may limit: see [Throttle.Hold].
func (t *Throttle) Move(ctx context.Context, n int) error {
	for left := n; left > 0; left -= burst {
		for waits := true; waits; {
			h := t.held.Load()
			if h == nil {
				break
			}
			var err error
			if waits, err = h.wait(ctx, min(left, burst), t.abandon); err != nil {
				return err
			}
		}
	}
	return t.Wait(ctx, n)
}

// wait blocks until n objects may be moved. again says that something else was allowed meanwhile.
func (h *hold) wait(ctx context.Context, n int, abandon func() error) (again bool, err error) {
	var due <-chan time.Time // never, while paused
	if !h.paused {
		if h.limiter == nil {
			return false, nil
		}
		delay := h.limiter.ReserveN(time.Now(), n).Delay()
		if delay == 0 {
			return false, nil
		}
		timer := time.NewTimer(delay)
		defer timer.Stop()
		due = timer.C
	}
	for err == nil {
		select {
		case <-due:
			return false, nil
		case <-h.ended:
			return true, nil
		case <-ctx.Done():
			err = ctx.Err()
		case <-time.After(time.Second):
			err = abandon()
		}
	}
	return false, err
}
