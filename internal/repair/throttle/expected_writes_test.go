package throttle

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestOnlyAnnouncedWritesAreNoClientLoad(t *testing.T) {
	for name, c := range map[string]struct {
		announced int
		delay     time.Duration
		want      uint64
	}{
		"none":      {0, 0, 2000},
		"some":      {300, 0, 1700},
		"too many":  {1 << 20, 0, 2000 - maxExpectedWrites},
		"too early": {300, time.Minute, 2000},
	} {
		synctest.Test(t, func(t *testing.T) {
			th := New(Config{})
			th.ExpectWrites(c.announced)
			time.Sleep(c.delay)
			th.Rate() // This ends the idle window.

			for range 2000 {
				th.RecordReplicaWrite(time.Millisecond)
			}
			if got := th.latencies.Load() & (1<<countBits - 1); got != c.want {
				t.Errorf("%s: %d writes count as client load, want %d", name, got, c.want)
			}
		})
	}
}
