package transport

import (
	"context"
	"sync/atomic"
	"time"
)

// lookEvery is how often an awake clock checks that its process runs.
const lookEvery = 20 * time.Millisecond

// awake is a clock that stands still while this process does not run: after a stop signal, or when
// other processes have the processors. Messages that came from a peer meanwhile are read only
// afterwards, so that time must not count as the peer's silence.
//
// The clock expects a timer to fire at due. The time by which the timer is late is lost.
//
// Example: the process is stopped at 10 s and goes on at 40 s. Its timer is 30 s late then, so now
// goes on from 10 s, and no peer is taken for silent.
type awake struct {
	start time.Time
	due   atomic.Int64 // when the next look is expected, as a time.Duration since start
	lost  atomic.Int64 // the sum of all delays
}

func (a *awake) now() time.Duration {
	now := time.Since(a.start)
	return now - time.Duration(a.lost.Load()) - max(0, now-time.Duration(a.due.Load()))
}

// run keeps the clock going until ctx ends.
func (a *awake) run(ctx context.Context) {
	tick := time.NewTimer(0)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
			now := time.Since(a.start)
			a.lost.Add(int64(max(0, now-time.Duration(a.due.Load()))))
			a.due.Store(int64(now + 2*lookEvery)) // timers are always a little late
			tick.Reset(lookEvery)
		}
	}
}
