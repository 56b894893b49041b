package admin

import (
	"testing"
	"time"

	"cartwheel/internal/cluster/membership"
	"cartwheel/internal/monitor/status"
)

func TestExpectedCopyRateIsTheLowestLimit(t *testing.T) {
	unlimited := status.Repair{Rate: 20_000, ExpectedRate: 1e6}
	for name, tc := range map[string]struct {
		repair            status.Repair
		operatorLimit     float64
		objectBytes, want float64
	}{
		"the disk":                   {unlimited, 0, 100_000, typicalBytesPerSecond},
		"the processor":              {unlimited, 0, 100, 100 * typicalObjectsPerSecond},
		"the operator":               {unlimited, 50, 100, 5000},
		"the operator, in units":     {unlimited, 50, 100_000, 50 * 4096},
		"busy clients":               {status.Repair{Rate: 20_000, ExpectedRate: 6000}, 0, 100, 600_000},
		"a node without an estimate": {status.Repair{Rate: 1000}, 0, 100, 100_000},
	} {
		if got := expectedCopyRate(tc.repair, membership.Throttle{Rate: tc.operatorLimit}, tc.objectBytes); got != tc.want {
			t.Errorf("%s: %v bytes per second, want %v", name, got, tc.want)
		}
	}
}

func TestKeysGiveAnEstimateBeforeAnyPartitionIsVerified(t *testing.T) {
	var v ChangeResponse
	v.setProgress(10, status.Progress{Left: 10, CopySeconds: 100, Since: time.Unix(1, 0)}, time.Unix(9, 0))

	if v.Seconds == nil || *v.Seconds != 100+verificationSeconds || v.Rate != nil {
		t.Errorf("%+v", v)
	}
}

func TestFewVerifiedPartitionsGiveNoEstimate(t *testing.T) {
	for left, hasEstimate := range map[int]bool{99: false, 50: true} {
		var v ChangeResponse
		v.setProgress(100, status.Progress{Left: left, Since: time.Unix(1, 0)}, time.Unix(9, 0))

		if (v.Seconds != nil) != hasEstimate || v.Rate == nil {
			t.Errorf("%d left: %+v", left, v)
		}
	}
}
