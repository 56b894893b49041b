package timeutil

import (
	"context"
	"time"
)

// A Sleeper pauses one goroutine at a time. The cancellation of its context ends all pauses.
type Sleeper struct {
	ctx     context.Context
	wait    func(time.Duration) bool // nil without a kernel timer
	release func()
}

// NewSleeper returns a Sleeper, which the caller must close.
//
// On Linux, the runtime's timers fire up to a millisecond late in an idle process. A precise Sleeper therefore uses a kernel
// timer, which is late by only tens of microseconds, but does not follow the clock of a synctest bubble.
func NewSleeper(ctx context.Context, precise bool) *Sleeper {
	s := &Sleeper{ctx: ctx}
	if precise {
		s.wait, s.release = kernelWaiter(ctx)
	}
	return s
}

// Sleep blocks for d, and reports whether the context is still active.
func (s *Sleeper) Sleep(d time.Duration) bool {
	if d <= 0 || s.wait != nil && s.wait(d) {
		return s.ctx.Err() == nil
	}
	return Sleep(s.ctx, d) == nil
}

// Close releases the kernel timer, if there is one.
func (s *Sleeper) Close() {
	if s.release != nil {
		s.release()
	}
}
