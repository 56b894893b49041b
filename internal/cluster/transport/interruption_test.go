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
			tr.clock.run(ctx, func() {})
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

func TestInterruptionDelaysOnlyOlderConnections(t *testing.T) {
	for name, observe := range map[string]func(*Transport){
		"pause":             func(tr *Transport) { tr.clock.ticks.observe(tr.clock.wallTime(), minPause) },
		"network partition": func(tr *Transport) { tr.noteArrival(1) },
	} {
		synctest.Test(t, func(t *testing.T) {
			tr := &Transport{cfg: Config{Heartbeat: time.Second / 2}, clock: pauseClock{start: time.Now(), wall: time.Now}}
			run := func(d time.Duration) {
				for range d / pauseCheckInterval {
					observe(tr)
					time.Sleep(pauseCheckInterval)
				}
			}
			expect := func(connection string, openedAt time.Time, want bool) {
				if got := tr.MayHaveDelayed(openedAt); got != want {
					t.Errorf("%s: MayHaveDelayed is %v for a connection %s", name, got, connection)
				}
			}

			run(time.Second)
			time.Sleep(3 * time.Second)
			end := time.Now()
			expect("before the end is noticed", end, name == "pause")

			run(time.Second)
			expect("from just before the end", end.Add(-time.Millisecond), true)
			expect("from just after the end", end.Add(time.Millisecond), false)
			expect("of unknown age", time.Time{}, true)

			run(maxAftermath)
			expect("long after the end", end.Add(-time.Millisecond), false)
		})
	}
}
