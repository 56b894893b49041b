package status

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"cartwheel/internal/cluster"
	"cartwheel/internal/monitor/health"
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

// Waiting for a repair costs one request per check.
func TestAreInSyncInLargeCluster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var uuids []string
		for i := range 200 {
			uuids = append(uuids, fmt.Sprint(i))
		}
		var calls atomic.Int64
		var lagging string
		c := NewCollector(CollectorConfig{Call: func(ctx context.Context, uuid string, _ cluster.Kind, _ []byte) ([]byte, error) {
			calls.Add(1)
			if time.Sleep(50 * time.Millisecond); ctx.Err() != nil {
				return nil, ctx.Err()
			}
			var report health.Report
			if uuid == lagging {
				report.Recovering = 1
			}
			return reportEndpoint.Response.Encode(report)
		}})
		for _, tc := range []struct {
			lagging  string
			maxCalls int64
		}{{"199", 200}, {"199", 1}, {"40", 1 + 2*syncBatch}, {"40", 1}, {"", 201}} {
			lagging = tc.lagging
			if inSync, n := c.AreInSync(t.Context(), uuids), calls.Swap(0); inSync != (lagging == "") || n > tc.maxCalls {
				t.Errorf("member %q lags: in sync is %t after %d requests, want at most %d", lagging, inSync, n, tc.maxCalls)
			}
		}
	})
}

// The check needs several round trips, which together take longer than the timeout of one report.
// The first check fails, so that the second one begins with a round trip to the lagging member.
func TestAreInSyncOnDistantLinks(t *testing.T) {
	for _, test := range []struct {
		members   int
		roundTrip time.Duration
	}{{2, 600 * time.Millisecond}, {200, 150 * time.Millisecond}} {
		t.Run(test.roundTrip.String(), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var uuids []string
				for i := range test.members {
					uuids = append(uuids, fmt.Sprint(i))
				}

				report := health.Report{Recovering: 1}
				c := NewCollector(CollectorConfig{Call: func(ctx context.Context, _ string, _ cluster.Kind, _ []byte) ([]byte, error) {
					time.Sleep(test.roundTrip)
					if ctx.Err() != nil {
						return nil, ctx.Err()
					}
					return reportEndpoint.Response.Encode(report)
				}})

				if c.AreInSync(t.Context(), uuids) {
					t.Errorf("%d recovering members are in sync", test.members)
				}

				report = health.Report{}
				if !c.AreInSync(t.Context(), uuids) {
					t.Errorf("%d members at a distance of %v are not in sync", test.members, test.roundTrip)
				}
			})
		})
	}
}
