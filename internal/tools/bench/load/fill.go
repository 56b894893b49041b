package load

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"cartwheel/internal/base/timeutil"
	"cartwheel/internal/tools/bench/workload"
)

// patience is how long one key is tried in vain before Fill gives up.
const patience = 30 * time.Second

// Fill writes each key of a load once, as fast as the store takes them, and blocks until all are written. What fails
// is tried again, with pauses; a status other than 503 and 429, or a key that cannot be written for half a minute, ends
// it with an error, and so does ctx. Done counts the keys written so far.
func Fill(ctx context.Context, c Config, done *atomic.Int64) error {
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	values := c.Sizes.Values(c.Seed)
	var next atomic.Int64
	var wg sync.WaitGroup
	for i := range min(c.Clients, int(c.Keys.Len())) {
		wg.Go(func() {
			operate, err := c.operate(ctx, i)
			if operate == nil {
				fail(err)
				return
			}
			random := workload.Rand(c.Seed, i)
			for key := next.Add(1) - 1; key < c.Keys.Len() && ctx.Err() == nil; key = next.Add(1) - 1 {
				if err := insist(ctx, operate, workload.Op{Kind: workload.Put, Key: key, Value: values.Next(random)}); err != nil {
					fail(fmt.Errorf("write %s: %w", KeyName(key), err)) // the first one stays
					return
				}
				done.Add(1)
			}
		})
	}
	wg.Wait()
	return context.Cause(ctx)
}

// insist makes an operation, with as many attempts as it needs.
func insist(ctx context.Context, operate Operate, op workload.Op) error {
	pause := firstPause
	for begun := time.Now(); ; pause = min(2*pause, lastPause) {
		err := operate(ctx, op)
		status, answered := errors.AsType[Status](err)
		switch {
		case err == nil || answered && status != http.StatusServiceUnavailable && status != http.StatusTooManyRequests:
			return err
		case time.Since(begun) > patience:
			return fmt.Errorf("gave up after %v: %w", patience, err)
		}
		if timeutil.Sleep(ctx, pause) != nil {
			return context.Cause(ctx)
		}
	}
}
