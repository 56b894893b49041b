package load

import (
	"context"
	"time"

	"cartwheel/internal/base/timeutil"
)

// Waiter returns a sleep function for use by one goroutine, which must call release when it is
// done. The sleep function returns false as soon as ctx is canceled.
// See [timeutil.NewSleeper] for precise.
func (a Access) Waiter(ctx context.Context, precise bool) (wait func(time.Duration) bool, release func()) {
	s := timeutil.NewSleeper(ctx, precise && a.Dial == nil)
	return s.Sleep, s.Close
}
