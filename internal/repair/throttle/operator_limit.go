package throttle

import (
	"context"
	"time"

	"golang.org/x/time/rate"
)

// operatorLimit is a limit on transfers that an operator has set. It is immutable. When another
// limit replaces it, replaced is closed to wake the waiting callers.
type operatorLimit struct {
	paused   bool
	limiter  *rate.Limiter // nil means no limit
	replaced chan struct{}
	// turn is held by the only caller that has a reservation, because the limiter refunds only its last reservation in full.
	turn chan struct{}
}

// SetOperatorLimit restricts [Throttle.Move] regardless of the client load. While paused is true,
// no objects may be moved. Otherwise maxRate is the limit in objects per second, and 0 means that
// only the adaptive rate applies. The new limit also applies to callers that are already waiting.
// [Throttle.Wait] is not affected.
func (t *Throttle) SetOperatorLimit(paused bool, maxRate float64) {
	next := &operatorLimit{paused: paused, replaced: make(chan struct{}), turn: make(chan struct{}, 1)}
	if maxRate > 0 {
		next.limiter = rate.NewLimiter(rate.Limit(maxRate), burst)
	}
	if old := t.limit.Swap(next); old != nil {
		close(old.replaced)
	}
}

// SetOperatorMinimum keeps the rate at or above bytesPerSecond, even if clients suffer. 0 removes
// the minimum. A change discards the reference, because that was measured at the old minimum.
func (t *Throttle) SetOperatorMinimum(bytesPerSecond int64) {
	c := newController(t.cfg, float64(bytesPerSecond)/ObjectBytes)
	t.mu.Lock()
	defer t.mu.Unlock()
	if c.caps.Floor != t.mu.caps.Floor {
		t.mu.controller = c
		t.setRate(c.rate)
	}
}

// SetAbortCheck sets a function that Move calls every second while it waits for the operator's
// limit. If f returns an error, Move returns that error. Call SetAbortCheck before the first Move.
func (t *Throttle) SetAbortCheck(f func() error) { t.checkAbort = f }

// Move is like [Throttle.Wait] for objects that are copied between nodes. It also obeys
// [Throttle.SetOperatorLimit].
func (t *Throttle) Move(ctx context.Context, n int) error {
	if err := t.waitForOperatorLimit(ctx, n); err != nil {
		return err
	}
	return t.Wait(ctx, n)
}

// Relay is like Move for objects that this node only passes on, and whose receivers pay for storing
// them. They count in full against the operator's limit, but otherwise cost as little as a scan.
func (t *Throttle) Relay(ctx context.Context, n int) error {
	if err := t.waitForOperatorLimit(ctx, n); err != nil {
		return err
	}
	return t.Wait(ctx, ScanCost(n, 0))
}

func (t *Throttle) waitForOperatorLimit(ctx context.Context, n int) error {
	for left := n; left > 0; left -= burst {
		for retry := true; retry; {
			limit := t.limit.Load()
			if limit == nil {
				break
			}
			var err error
			if retry, err = limit.waitToMove(ctx, min(left, burst), t.checkAbort); err != nil {
				return err
			}
		}
	}
	return nil
}

// waitToMove blocks until the limit allows n objects to be moved. It calls checkAbort every second,
// and fails if that call fails or ctx is done. retry is true if the limit was replaced in the
// meantime, so that the caller must wait for the new one.
func (limit *operatorLimit) waitToMove(ctx context.Context, n int, checkAbort func() error) (retry bool, err error) {
	var turn chan struct{}   // is nil while paused, and once the caller has its turn
	var due <-chan time.Time // is nil until then
	if !limit.paused {
		if limit.limiter == nil {
			return false, nil
		}
		turn = limit.turn
	}
	for err == nil {
		select {
		case turn <- struct{}{}:
			reservation := limit.limiter.ReserveN(time.Now(), n)
			defer func() {
				if err != nil {
					reservation.Cancel() // Otherwise later callers would wait for objects that were never moved.
				}
				<-limit.turn
			}()
			turn, due = nil, time.After(reservation.Delay())
		case <-due:
			return false, nil
		case <-limit.replaced:
			return true, nil
		case <-ctx.Done():
			err = ctx.Err()
		case <-time.After(time.Second):
			err = checkAbort()
		}
	}
	return false, err
}
