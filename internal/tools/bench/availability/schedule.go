package availability

import (
	"math"
	"time"

	"cartwheel/internal/tools/bench/result"
)

const (
	maxProbes   = 1000
	minInterval = operationsPerProbe * time.Second / 800 // More requests could overload a local cluster.
	maxDeadline = time.Second
	// operationsPerProbe counts the read of a stored key, the write, and the read of that write.
	operationsPerProbe = 3
)

// schedule determines how many probes run during one fault, and when they start.
type schedule struct {
	probes   int
	interval time.Duration
	deadline time.Duration // for each operation
}

// scheduleFor spreads probes evenly over a fault of the given length, so that the write and the read
// of the last probe finish before the fault ends. A positive rate limits the operations per second.
func scheduleFor(length time.Duration, rate float64) schedule {
	deadline := min(length/4, maxDeadline)
	window := length - 2*deadline

	probes := int(min(window/minInterval, maxProbes))
	if rate > 0 {
		probes = min(probes, int(window.Seconds()*rate/operationsPerProbe))
	}
	probes = max(probes, 1)
	return schedule{probes: probes, interval: window / time.Duration(probes), deadline: deadline}
}

// ShortestFault returns the length, in whole seconds, that a fault needs in order to have enough
// probes to be judged. The rate must be positive.
func ShortestFault(rate float64) time.Duration {
	window := result.MinOperations * operationsPerProbe / rate
	deadlines := min(window, 2*maxDeadline.Seconds())
	return time.Duration(math.Ceil(window+deadlines)) * time.Second
}
