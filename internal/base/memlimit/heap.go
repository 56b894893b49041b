package memlimit

import (
	"runtime/debug"
	"runtime/metrics"
	"sync"
	"time"
)

// LimitHeap sets the Go runtime's soft memory limit for the whole process, until stop is called.
//
// If the live memory exceeded the limit, the garbage collector would run continuously without
// freeing anything. A goroutine therefore checks every second, and keeps the limit at least 25%
// above the live memory.
func LimitHeap(limit int64) (stop func()) {
	before, done := debug.SetMemoryLimit(limit), make(chan struct{})
	var adjuster sync.WaitGroup
	adjuster.Go(func() {
		for tick, current := time.Tick(time.Second), limit; ; {
			select {
			case <-done:
				return
			case <-tick:
			}
			if next := max(limit, liveBytes()/4*5); next != current {
				current = next
				debug.SetMemoryLimit(next) // stops the world
			}
		}
	})
	return func() {
		close(done)
		adjuster.Wait()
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
