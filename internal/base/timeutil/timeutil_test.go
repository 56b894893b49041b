package timeutil

import (
	"context"
	"maps"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

func TestSleep(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		start := time.Now()
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		if err := Sleep(ctx, time.Second); err != nil || time.Since(start) != time.Second {
			t.Errorf("a complete sleep returned %v after %v", err, time.Since(start))
		}
		if err := Sleep(ctx, time.Hour); err != context.DeadlineExceeded || time.Since(start) != time.Minute {
			t.Errorf("an interrupted sleep returned %v after %v", err, time.Since(start))
		}
		for range 100 { // both channels are ready, and select picks one at random
			if Sleep(ctx, 0) == nil {
				t.Fatal("Sleep returned nil for an expired context")
			}
		}
	})
}

func TestJitterCoversItsRange(t *testing.T) {
	seen := map[time.Duration]bool{}
	for range 1000 {
		seen[Jitter(10, 2)] = true
	}
	if got := slices.Sorted(maps.Keys(seen)); !slices.Equal(got, []time.Duration{8, 9, 10, 11, 12}) {
		t.Errorf("Jitter(10ns, 2ns) returned %v", got)
	}
	if got := Jitter(10, 0); got != 10 {
		t.Errorf("Jitter(10ns, 0) = %v", got)
	}
}
