package cluster

import (
	"context"
	"testing"
	"testing/synctest"
	"time"
)

func TestGraceWaitsForEarlierHolds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var g Grace
		over := func() bool {
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			return g.Wait(ctx) == nil
		}
		// At no moment is nothing under way.
		go func() {
			for h := g.Hold(); t.Context().Err() == nil; {
				next := g.Hold()
				h.Release()
				h = next
				select {
				case <-t.Context().Done():
				case <-time.After(time.Millisecond):
				}
			}
		}()
		for range 3 {
			first := g.Hold()
			if over() {
				t.Fatal("it is over with a hold")
			}
			second := first.Again()
			if first.Release(); over() {
				t.Fatal("it is over with a hold that was passed on")
			}
			if second.Release(); !over() {
				t.Fatal("later holds keep it from ending")
			}
		}
	})
}
