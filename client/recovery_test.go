package client

import (
	"testing"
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
