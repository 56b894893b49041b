package transport

import (
	"context"
	"testing"
	"testing/synctest"
	"time"
)

// The clock advances while its loop runs, and stops while the loop does not.
func TestPauseClockStopsDuringPause(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := pauseClock{start: time.Now(), wall: time.Now}
		for i := range 3 {
			ctx, cancel := context.WithTimeout(t.Context(), time.Second-time.Millisecond)
			a.run(ctx, func() {})
			cancel()
			before := a.now()
			time.Sleep(10 * time.Second)
			if went, all := a.now()-before, a.now(); went > 2*pauseCheckInterval ||
				all > time.Duration(i+1)*(time.Second+2*pauseCheckInterval) || all < time.Duration(i+1)*(time.Second-pauseCheckInterval) {
				t.Errorf("after %d seconds it shows %v; during the pause it advanced by %v", i+1, all, went)
			}
		}
	})
}

func TestLongPauseIsReportedOnceAndBeforeTheNextTick(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		wallTime := time.Now()
		tr := &Transport{clock: pauseClock{start: time.Now(), wall: func() time.Time { return wallTime }}}
		for i, step := range []struct {
			pause  time.Duration
			isLong bool
		}{
			{time.Hour, false}, // The clock has not started yet.
			{minLongPause - 1, false},
			{minLongPause, true},
			{time.Second, false},
			{-time.Hour, false},
			{time.Minute, true},
		} {
			before := tr.LatestLongPause()
			wallTime = wallTime.Add(step.pause)
			resumed := tr.LatestLongPause()
			if isNew := resumed != before; isNew != step.isLong {
				t.Errorf("step %d: the latest long pause was %d, and is now %d", i, before, resumed)
			}

			calls := 0
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			tr.clock.run(ctx, func() { calls++ })
			cancel()
			if calls > 1 || (calls == 1) != step.isLong {
				t.Errorf("step %d: the clock has reported %d long pauses", i, calls)
			}
			if later := tr.LatestLongPause(); later != resumed {
				t.Errorf("step %d: the ticks have changed the latest long pause from %d to %d", i, resumed, later)
			}
		}
	})
}
