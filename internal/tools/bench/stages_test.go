package bench

import (
	"testing"
	"time"
)

func TestProgressCountsOnlyPlannedTime(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		r := &Run{
			cfg:      Config{For: 3 * time.Second, Staleness: true, StalenessFor: time.Second},
			progress: Progress{Cell: 1, Cells: 1},
			stages:   &stageClock{},
		}
		expectAfterStall := func(want float64) {
			time.Sleep(time.Minute)
			if got := r.Progress().Share; got != want {
				t.Errorf("the share is %v, want %v", got, want)
			}
		}

		expectAfterStall(0)
		r.beginStage(r.cfg.For)
		expectAfterStall(0.75)
		r.beginStage(r.cfg.StalenessFor)
		expectAfterStall(0.99)
	})
}
