package membership

// sleep-ok: all tests run in bubbles.

import (
	"testing"
	"time"
)

// All members use the latest throttle, including members that were unreachable or have restarted.
func TestThrottleReachesAllMembers(t *testing.T) {
	runWithCluster(t, func(t *testing.T, w *testCluster) {
		all := func(what string, want Pace) {
			t.Helper()
			for i := 1; i <= 3; i++ {
				if got := w.node(i).reconfigurer.Status().Pace; got != want {
					t.Errorf("%s: n%d has %+v, want %+v", what, i, got, want)
				}
			}
		}
		w.node(1).reconfigurer.Steer(t.Context(), func(p *Pace) { p.Rate = 500 })
		all("a limit", Pace{Rate: 500})
		w.isolate(w.node(1).addr, 3, true)
		w.node(3).reconfigurer.Steer(t.Context(), func(p *Pace) { p.Paused = true })
		w.isolate(w.node(1).addr, 3, false)
		w.crash(w.node(2))
		w.startNode(2, 3)
		time.Sleep(10 * time.Second)
		all("after an absence and a restart", Pace{Paused: true, Rate: 500})
		w.node(2).reconfigurer.Steer(t.Context(), func(p *Pace) { p.Paused = false })
		all("resumed", Pace{Rate: 500})
	})
}
