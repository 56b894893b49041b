package httpserver

import (
	"testing"
	"time"
)

func TestDrainPeriodDependsOnSettingAndProbes(t *testing.T) {
	now := time.Now()
	for _, tc := range []struct {
		configured time.Duration
		probes     int
		ago        time.Duration
		want       time.Duration
	}{
		{0, 0, 0, 0},
		{0, 1, time.Second, 0}, // a script that waited for startup
		{0, 2, time.Second, DefaultDrain},
		{0, 900, time.Minute, DefaultDrain},
		{0, 900, time.Minute + 1, 0}, // the load balancer has stopped probing
		{time.Second, 0, 0, time.Second},
		{time.Hour, 900, 0, time.Hour},
		{-1, 900, 0, 0},
	} {
		if got := drainPeriod(tc.configured, tc.probes, now.Add(-tc.ago), now); got != tc.want {
			t.Errorf("configured %v, %d probes, last %v ago: %v, want %v", tc.configured, tc.probes, tc.ago, got, tc.want)
		}
	}
}
