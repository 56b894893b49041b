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
		waitFinishes := func() bool {
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			return g.Wait(ctx) == nil
		}
		// Overlapping holds keep at least one operation in flight at all times.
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
			if waitFinishes() {
				t.Fatal("Wait returned although a hold was not released")
			}
			second := first.Again()
			if first.Release(); waitFinishes() {
				t.Fatal("Wait returned although an additional hold was not released")
			}
			if second.Release(); !waitFinishes() {
				t.Fatal("Wait was blocked by holds taken after the call")
			}
		}
	})
}
