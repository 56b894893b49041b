package client

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestSlowProbeDisplacesAnEarlierSlowEndpoint(t *testing.T) {
	e := newEndpointPool([]string{"a", "b", "c"}, time.Minute, nil)
	defer e.cancelProbes()
	for _, slow := range []int{0, 1} {
		e.liveness[slow].probeStart = time.Now().Add(-2 * probeTimeout)
		e.finishProbe(slow, false)
		for i, s := range e.states {
			if s.cooldownUntil.IsZero() == (i == slow) {
				t.Errorf("after a slow probe of endpoint %d, endpoint %d has the state %+v", slow, i, s)
			}
		}
	}
}

func TestPauseOfTheClientLeavesAProbeTimeToFinish(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		pauseEnd := time.Now().Add(3 * time.Second)
		afterPause := func(d time.Duration, f func()) *time.Timer { return time.AfterFunc(max(d, time.Until(pauseEnd)), f) }
		ctx, cancel := withProbeTimeout(t.Context(), afterPause)
		defer cancel()
		<-ctx.Done()
		if left := time.Since(pauseEnd); left != probeGrace {
			t.Errorf("the probe had %v after the pause, want %v", left, probeGrace)
		}
	})
}
