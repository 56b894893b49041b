package admin

import (
	"cmp"

	"cartwheel/internal/cluster/membership"
	"cartwheel/internal/monitor/status"
	"cartwheel/internal/repair/throttle"
)

// A plan cannot measure a copy that has not begun, so it assumes a small machine with a standard cloud
// disk. These figures are about half of the rates in docs/measure/results.md, to allow for slower machines.
const (
	typicalBytesPerSecond   = 50 << 20
	typicalObjectsPerSecond = 130_000

	// Before and after the copy, a change waits for the members' agreement and for anti-entropy sessions.
	agreementSeconds    = 10
	verificationSeconds = 5
)

// expectedCopyRate returns the bytes per second at which a member will probably receive objects of
// the given mean size.
func expectedCopyRate(repair status.Repair, pace membership.Throttle, objectBytes float64) float64 {
	limit := applyThrottle(pace, cmp.Or(repair.ExpectedRate, repair.Rate))
	throttled := limit * min(objectBytes, throttle.ObjectBytes)

	return min(throttled, typicalObjectsPerSecond*objectBytes, typicalBytesPerSecond)
}
