package memlimit

import (
	"runtime/debug"
	"runtime/metrics"
	"sync"
	"time"
)

// LimitHeap sets the soft memory limit of the whole process, until stop is called.
//
// With more live memory than its limit, the collector would run without a pause and free nothing. So the limit stays a quarter
// above what lives.
func LimitHeap(limit int64) (stop func()) {
	before, done := debug.SetMemoryLimit(limit), make(chan struct{})
	var following sync.WaitGroup
	following.Go(func() {
		for tick, present := time.Tick(time.Second), limit; ; {
			select {
			case <-done:
				return
			case <-tick:
			}
			if next := max(limit, live()/4*5); next != present {
				present = next
				debug.SetMemoryLimit(next) // stops the world
			}
		}
	})
	return func() {
		close(done)
		following.Wait()
		debug.SetMemoryLimit(before)
	}
}

// live returns the memory that the last collection could not free.
func live() (bytes int64) {
	samples := []metrics.Sample{{Name: "/gc/heap/live:bytes"}, {Name: "/memory/classes/heap/stacks:bytes"}}
	metrics.Read(samples)
	for _, s := range samples {
		bytes += int64(s.Value.Uint64())
	}
	return bytes
}
