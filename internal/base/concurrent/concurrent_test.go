package concurrent

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"cartwheel/internal/base/timeutil"
)

func TestEach(t *testing.T) {
	errCall, errCaller := errors.New("a call has failed"), errors.New("the caller has given up")
	for _, c := range []struct {
		failing int
		timeout time.Duration
		started int64
		elapsed time.Duration
		err     error
	}{
		{-1, time.Hour, 9, 3 * time.Second, nil},
		{4, time.Hour, 6, 1100 * time.Millisecond, errCall},
		{-1, 1500 * time.Millisecond, 6, 1500 * time.Millisecond, errCaller},
	} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeoutCause(t.Context(), c.timeout, errCaller)
			defer cancel()
			var started atomic.Int64
			begin := time.Now()
			err := Each(ctx, 9, 3, func(ctx context.Context, i int) error {
				started.Add(1)
				if i == c.failing {
					time.Sleep(100 * time.Millisecond)
					return errCall
				}
				return timeutil.Sleep(ctx, time.Second)
			})
			if err != c.err || started.Load() != c.started || time.Since(begin) != c.elapsed {
				t.Errorf("%+v: Each returned %v after %d calls and %v", c, err, started.Load(), time.Since(begin))
			}
		})
	}
}

func TestStopWaitsForTheGoroutine(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		finished := false
		stop := Start(t.Context(), func(ctx context.Context) {
			<-ctx.Done()
			time.Sleep(time.Second)
			finished = true
		})
		stop()
		if !finished {
			t.Error("stop returned while the goroutine was running")
		}
		stop()
	})
}
