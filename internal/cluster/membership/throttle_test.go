package membership

// sleep-ok: all tests run in bubbles.

import (
	"testing"
	"time"
)

// All members go by the latest word of an operator, also one that was away or starts again.
func TestSteer(t *testing.T) {
	inTown(t, func(t *testing.T, w *town) {
		all := func(what string, want Pace) {
			t.Helper()
			for i := 1; i <= 3; i++ {
				if got := w.at(i).changer.Status().Pace; got != want {
					t.Errorf("%s: n%d has %+v, want %+v", what, i, got, want)
				}
			}
		}
		w.at(1).changer.Steer(t.Context(), func(p *Pace) { p.Rate = 500 })
		all("a limit", Pace{Rate: 500})
		w.isolate(w.at(1).addr, 3, true)
		w.at(3).changer.Steer(t.Context(), func(p *Pace) { p.Paused = true })
		w.isolate(w.at(1).addr, 3, false)
		w.crash(w.at(2))
		w.begin(2, 3)
		time.Sleep(10 * time.Second)
		all("after an absence and a restart", Pace{Paused: true, Rate: 500})
		w.at(2).changer.Steer(t.Context(), func(p *Pace) { p.Paused = false })
		all("resumed", Pace{Rate: 500})
	})
}
