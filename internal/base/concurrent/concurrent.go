// Package concurrent has the patterns for starting, stopping and waking goroutines that several packages share.
package concurrent

import (
	"cmp"
	"context"
	"sync"

	"golang.org/x/sync/errgroup"
)

// Each calls do for each i from 0 to n-1, with at most limit calls at a time, and waits for the calls. The first error
// cancels the running calls, prevents further calls, and is returned. If ctx is done, Each returns its cause.
func Each(ctx context.Context, n, limit int, do func(ctx context.Context, i int) error) error {
	calls, callCtx := errgroup.WithContext(ctx)
	calls.SetLimit(limit)
	for i := range n {
		calls.Go(func() error {
			if err := callCtx.Err(); err != nil {
				return err
			}
			return do(callCtx, i)
		})
	}
	err := calls.Wait()
	return cmp.Or(context.Cause(ctx), err)
}

// Start calls run on a new goroutine. stop cancels run's context, waits for run to return, and may be called twice.
func Start(ctx context.Context, run func(ctx context.Context)) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	running.Go(func() { run(ctx) })
	return func() {
		cancel()
		running.Wait()
	}
}

// Wake signals a channel with a buffer of one, without blocking. Signals can merge, so the receiver must check for all
// work when it wakes up.
func Wake(signal chan<- struct{}) {
	select {
	case signal <- struct{}{}:
	default:
	}
}
