package status

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"cartwheel/ring"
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

// However large the cluster is, a round probes only a few members besides the unresponsive ones, and no member is left out.
func TestProbesTakeTurns(t *testing.T) {
	const self, failed = 17, 90
	members := make([]ring.Member, 202)
	for i := range members {
		members[i].UUID = fmt.Sprint(i)
	}
	p, probes := prober{failures: map[string]probeFailure{fmt.Sprint(failed): {}}}, map[int]int{}
	for round := range 200 / maxProbesPerRound {
		chosen := p.chooseMembers(members, self, func(i int) bool { return i != self })
		if len(chosen) != maxProbesPerRound+1 || !slices.Contains(chosen, failed) {
			t.Fatalf("round %d probes %v, want %d members and member %d", round, chosen, maxProbesPerRound, failed)
		}
		for _, i := range chosen {
			probes[i]++
		}
	}
	if len(probes) != len(members)-1 || probes[self] != 0 {
		t.Errorf("%d of %d other members were probed", len(probes), len(members)-1)
	}
}
