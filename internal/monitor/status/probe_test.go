package status

import (
	"testing"
	"time"
)

// The warning about the network is delayed, so that gossip can first mark a member that died while it
// was idle as down.
func TestProberWarnsOnceAfterDelay(t *testing.T) {
	p, start := prober{failures: map[string]probeFailure{}}, time.Now()
	for _, tc := range []struct {
		after            time.Duration
		failed, wantWarn bool
	}{
		{0, true, false},
		{warnAfter - time.Millisecond, true, false},
		{warnAfter, true, true},
		{2 * warnAfter, true, false},
		{3 * warnAfter, false, false},
		{3*warnAfter + 1, true, false},
	} {
		warn := p.recordResult("n2", tc.failed, start.Add(tc.after))
		if unresponsive := p.isUnresponsive("n2"); warn != tc.wantWarn || unresponsive != tc.failed {
			t.Errorf("after %v: warn=%t unresponsive=%t, want %t and %t", tc.after, warn, unresponsive, tc.wantWarn, tc.failed)
		}
	}
}
