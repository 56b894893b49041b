package load

import (
	"context"
	"time"

	"cartwheel/internal/base/timeutil"
)

// Waiter returns a sleep function for use by one goroutine, which must call release when it is
// done. The sleep function returns false as soon as ctx is canceled.
//
// On Linux, the runtime's timers fire up to a millisecond late in an idle process. If precise is
// set, Waiter therefore uses a kernel timer, which is late by only tens of microseconds.
func (a Access) Waiter(ctx context.Context, precise bool) (wait func(time.Duration) bool, release func()) {
	if precise && a.Dial == nil {
		if wait, release = kernelWaiter(ctx); wait != nil {
			return wait, release
		}
	}
	return func(d time.Duration) bool { return timeutil.Sleep(ctx, d) == nil }, func() {}
}
