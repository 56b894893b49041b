package transport

import (
	"testing"
	"time"
)

func TestLongestPause(t *testing.T) {
	for _, jump := range []time.Duration{time.Minute, -time.Minute} {
		now := time.Unix(1e9, 0)
		tr := &Transport{clock: pauseClock{wall: func() time.Time { return now }}}
		tick := func() { tr.clock.ticks.observe(tr.clock.wallTime(), minPause) }
		want := func(when string, want time.Duration) {
			if got := tr.LongestPause(); got != want {
				t.Errorf("with a jump of %v, the longest pause %s is %v, want %v", jump, when, got, want)
			}
		}

		want("before the start", 0)
		tick()
		want("before the jump", 0)

		now = now.Add(jump)
		want("before the next tick", time.Minute)

		tick()
		now = now.Add(pauseCheckInterval)
		tick()
		want("two ticks later", time.Minute)
	}
}
