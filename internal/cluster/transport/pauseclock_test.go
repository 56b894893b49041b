package transport

import (
	"context"
	"testing"
	"testing/synctest"
	"time"
)

// The clock advances while its loop runs, and stops while the loop does not.
func TestPauseClockStopsDuringPause(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := pauseClock{start: time.Now(), wall: time.Now}
		for i := range 3 {
			ctx, cancel := context.WithTimeout(t.Context(), time.Second-time.Millisecond)
			a.run(ctx)
			cancel()
			before := a.now()
			time.Sleep(10 * time.Second)
			if went, all := a.now()-before, a.now(); went > 2*pauseCheckInterval ||
				all > time.Duration(i+1)*(time.Second+2*pauseCheckInterval) || all < time.Duration(i+1)*(time.Second-pauseCheckInterval) {
				t.Errorf("after %d seconds it shows %v; during the pause it advanced by %v", i+1, all, went)
			}
		}
	})
}
