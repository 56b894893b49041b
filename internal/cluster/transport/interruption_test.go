package transport

import (
	"context"
	"testing"
	"testing/synctest"
	"time"
)

func TestPauseIsAnInterruption(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var skew time.Duration
		tr := &Transport{clock: pauseClock{start: time.Now(), wall: func() time.Time { return time.Now().Add(skew) }}}
		suspend := func(d time.Duration) { skew += d } // Only the wall clock advances.
		run := func(d time.Duration) {
			ctx, cancel := context.WithTimeout(t.Context(), d)
			defer cancel()
			tr.clock.run(ctx)
		}
		for i, step := range []struct {
			pass     func(time.Duration) // time.Sleep stands for a pause, because the clock does not tick
			duration time.Duration
			want     bool
		}{
			{run, time.Second, false},
			{time.Sleep, 400 * time.Millisecond, false},
			{run, time.Second, false},
			{time.Sleep, time.Second, true},
			{run, 1900 * time.Millisecond, true},
			{run, 200 * time.Millisecond, false},
			{time.Sleep, time.Hour, true},
			{run, maxAftermath + time.Second, false},
			{suspend, 5 * time.Second, true},
			{run, time.Second, true},
			{suspend, -time.Hour, true},
			{run, time.Second, false},
		} {
			if step.pass(step.duration); tr.WasInterrupted() != step.want {
				t.Errorf("after step %d, WasInterrupted is %v", i, !step.want)
			}
		}
	})
}
