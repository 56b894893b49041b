package rpc

import (
	"context"
	"sync"
	"time"

	"cartwheel/internal/base/timeutil"
	"cartwheel/internal/cluster"
)

// Survey is like FanOut for members of v, but counts a member's timeout from its latest sign of life, up to DefaultTimeout
// in total. A burst of requests can delay the response of a healthy member for longer than a frozen member should be awaited.
func Survey[Resp any](ctx context.Context, v *cluster.View, members []string, timeout time.Duration,
	callMember func(ctx context.Context, member string) (Resp, error),
) []Result[Resp] {
	if v.Quiet == nil {
		return FanOut(ctx, members, timeout, callMember)
	}

	return FanOut(ctx, members, DefaultTimeout, func(ctx context.Context, member string) (Resp, error) {
		var watcher sync.WaitGroup
		defer watcher.Wait()
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()

		index, _ := v.Ring.Index(member)
		watcher.Go(func() {
			left := timeout
			for left > 0 && timeutil.Sleep(ctx, left) == nil {
				left = timeout - v.Quiet(index)
			}
			cancel()
		})
		return callMember(ctx, member)
	})
}
