package load

import (
	"context"
	"time"

	"cartwheel/internal/base/timeutil"
)

// Waiter returns a function that blocks for a time, and returns false as soon as ctx has ended. On Linux the
// runtime's timers are up to a millisecond late in a process that is idle, so precise ones are the kernel's there,
// which are late by some ten microseconds. One goroutine uses it, and calls free at the end.
func (a Access) Waiter(ctx context.Context, precise bool) (wait func(time.Duration) bool, free func()) {
	if precise && a.Dial == nil {
		if wait, free = kernelWaiter(ctx); wait != nil {
			return wait, free
		}
	}
	return func(d time.Duration) bool { return timeutil.Sleep(ctx, d) == nil }, func() {}
}
