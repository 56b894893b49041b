package chaos

import (
	"context"
	"time"

	"cartwheel/internal/base/timeutil"
)

// timer lets one goroutine sleep. It is created with a context, whose cancellation interrupts the sleep.
type timer interface {
	// sleepUntil blocks until the given time, and returns false if the context was canceled.
	sleepUntil(time.Time) bool
	close()
}

// runtimeTimer uses Go's timers, which also follow the fake clock of testing/synctest. In an idle process on Linux they
// fire 1 to 2 ms late: epoll rounds the wait to a millisecond, and the timer slack of a node adds another one.
type runtimeTimer struct{ ctx context.Context }

func newRuntimeTimer(ctx context.Context) timer { return runtimeTimer{ctx} }

// sleepUntil sleeps until due. It returns false if the timer's context is canceled.
func (t runtimeTimer) sleepUntil(due time.Time) bool {
	if wait := time.Until(due); wait > 0 {
		_ = timeutil.Sleep(t.ctx, wait)
	}
	return t.ctx.Err() == nil
}

func (runtimeTimer) close() {}
