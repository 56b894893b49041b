package memlimit

import (
	"context"
	"runtime/debug"
	"runtime/metrics"
	"slices"
	"time"

	"cartwheel/internal/base/concurrent"
	"cartwheel/internal/base/timeutil"
)

// sustainedSeconds is how long the live memory must stay high before the limit rises.
const sustainedSeconds = 5

// LimitHeap sets the Go runtime's soft memory limit for the whole process, until stop is called.
//
// If the live memory stayed above the limit, the garbage collector would run continuously without
// freeing anything. A goroutine therefore checks every second, and keeps the limit at least 25%
// above the lowest live memory of the last few seconds. A short peak does not raise the limit, because
// the garbage that a higher limit allows would add to the peak just when memory is scarcest.
func LimitHeap(limit int64) (stop func()) {
	before := debug.SetMemoryLimit(limit)
	stopAdjusting := concurrent.Start(context.Background(), func(ctx context.Context) {
		var recent [sustainedSeconds]int64
		current := limit
		for i := 0; timeutil.Sleep(ctx, time.Second) == nil; i = (i + 1) % len(recent) {
			recent[i] = liveBytes()
			if next := max(limit, slices.Min(recent[:])/4*5); next != current {
				current = next
				debug.SetMemoryLimit(next) // stops the world
			}
		}
	})
	return func() {
		stopAdjusting()
		debug.SetMemoryLimit(before)
	}
}

// liveBytes returns the size of the goroutine stacks plus the heap that survived the last garbage
// collection.
func liveBytes() (bytes int64) {
	samples := []metrics.Sample{{Name: "/gc/heap/live:bytes"}, {Name: "/memory/classes/heap/stacks:bytes"}}
	metrics.Read(samples)
	for _, s := range samples {
		bytes += int64(s.Value.Uint64())
	}
	return bytes
}
