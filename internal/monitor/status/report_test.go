package status

import (
	"context"
	"testing"
	"time"

	"cartwheel/internal/cluster"
)

func TestEstimateClockOffset(t *testing.T) {
	sent := time.Now()
	received := sent.Add(time.Second)
	for _, tc := range []struct {
		remote time.Time
		want   time.Duration
	}{
		{time.Time{}, 0},
		{sent, 0},
		{received, 0},
		{received.Add(time.Hour), time.Hour},
		{sent.Add(-time.Minute), -time.Minute},
	} {
		if got := estimateClockOffset(tc.remote, sent, received); got != tc.want {
			t.Errorf("remote time %v: offset %v, want %v", tc.remote, got, tc.want)
		}
	}
}

// Without a report, a member that has just come back would count as healthy.
func TestReportCacheIsBypassedWhenMemberComesBack(t *testing.T) {
	c := NewCollector(CollectorConfig{
		Call: func(context.Context, string, cluster.Kind, []byte) ([]byte, error) { return []byte(`{}`), nil },
	})
	for _, alive := range []bool{false, true} {
		local := Snapshot{UUID: "local", Members: map[string]Member{"local": {Alive: true}, "other": {Alive: alive}}}
		if hasReport := c.collectReports(t.Context(), local)["other"].report != nil; hasReport != alive {
			t.Errorf("alive: %t, has a report: %t", alive, hasReport)
		}
	}
}
