package transport

import (
	"context"
	"testing"
	"testing/synctest"
	"time"
)

// TestAwakeClockStandsStill: the clock goes on while somebody looks, and not while nobody can.
func TestAwakeClockStandsStill(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := pauseClock{start: time.Now()}
		for i := range 3 {
			ctx, heldUp := context.WithTimeout(t.Context(), time.Second-time.Millisecond)
			a.run(ctx)
			heldUp()
			before := a.now()
			time.Sleep(10 * time.Second)
			if went, all := a.now()-before, a.now(); went > 2*pauseCheckInterval ||
				all > time.Duration(i+1)*(time.Second+2*pauseCheckInterval) || all < time.Duration(i+1)*(time.Second-pauseCheckInterval) {
				t.Errorf("after %d seconds it shows %v; while nobody looked it went on by %v", i+1, all, went)
			}
		}
	})
}
