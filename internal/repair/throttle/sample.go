package throttle

import (
	"math"
	"time"
)

// These constants define what clients notice.
const (
	// Clients are slow if their mean latency exceeds slowFactor times the reference by latencyMargin.
	slowFactor    = 1.25
	latencyMargin = 20 * time.Millisecond

	// Busy clients may lose this share of their throughput.
	tolerance = 0.1

	// With busyOperations in flight on average, clients may be sending as fast as the node responds.
	// A rise of the latency then costs them throughput, however small the rise is.
	busyOperations = 4
)

// sample holds the measurements of one window, or of several.
type sample struct {
	operations int64
	mean       time.Duration // the mean latency of an operation
	duration   time.Duration // the length of the window
	objects    int64         // the background work in the busiest direction
}

func (s *sample) add(w sample) {
	s.operations += w.operations
	if w.operations > 0 {
		s.mean += (w.mean - s.mean) * time.Duration(w.operations) / time.Duration(s.operations)
	}

	s.duration += w.duration
	s.objects += w.objects
}

func (s sample) workRate() float64 { return float64(s.objects) / s.duration.Seconds() }

func (s sample) service() service {
	return service{throughput: float64(s.operations) / s.duration.Seconds(), latency: s.mean}
}

// service is what the clients of a node get. The zero value means that there are no clients.
type service struct {
	throughput float64 // operations per second
	latency    time.Duration
}

// isBusy applies Little's law.
func (s service) isBusy() bool { return s.throughput*s.latency.Seconds() >= busyOperations }

// The following methods compare measurements with s, the service that clients get without background work.

func (s service) isSlow(w sample) bool {
	return w.mean > time.Duration(slowFactor*float64(s.latency))+latencyMargin
}

func (s service) hasLostThroughput(w sample) bool {
	expected := s.throughput * w.duration.Seconds()
	noise := 2 * math.Sqrt(expected) // Independent requests do not arrive evenly.

	return float64(w.operations) < (1-tolerance)*expected-noise
}

// isOutgrownBy reports whether there are so many more requests that s says nothing about them.
func (s service) isOutgrownBy(throughput float64) bool {
	return throughput > 1.5*s.throughput+minOperations
}
