package throttle

import (
	"math"
	"time"
)

const (
	// window is how long operations are gathered before they are judged: long enough for some at
	// any load that could be disturbed, short enough to yield within a second.
	window = 100 * time.Millisecond
	// A mean needs minOperations. With fewer, a window lasts up to maxWindow.
	minOperations = 8
	maxWindow     = time.Second

	// A window is slow if its mean is more than slower times the usual mean, and more than slack
	// above it. Smaller differences are the noise of a scheduler.
	slower = 1.5
	slack  = 200 * time.Microsecond
	// busyRate is how many operations per second make the clients busy. Then the rate stays at or
	// below Config.Busy, however fast the operations are: without spare processors, background work
	// takes throughput from the clients before it shows in their latency.
	busyRate = 100

	// After a slow window the rate is multiplied by decrease. After any other it rises by one of
	// steps equal steps. So it takes a second from the ceiling to the floor, and five seconds back.
	decrease = 0.7
	steps    = 50
	// learning is the weight of a new mean in the usual one, after the first few. A load that
	// changes for good (larger values, more writes) first looks slow. The rate falls to the floor,
	// and there the new mean becomes the usual one within seconds.
	learning = 1.0 / 32

	// After maxLoud above the floor the rate rests at the floor for restFor, to learn the usual
	// mean.
	maxLoud = 10 * time.Second
	restFor = time.Second
)

// sample is what was measured in one window.
type sample struct {
	operations int64
	mean       time.Duration // of one operation
	lasted     time.Duration // the window itself
	worked     bool          // there was background work
}

// steering computes the rate from samples. It is pure and not safe for concurrent use. Invariant:
// floor <= rate <= ceiling, and rate <= busy after a window with busy clients.
type steering struct {
	floor, busy, ceiling float64

	rate    float64       // the rate when there is no rest
	usual   time.Duration // mean of an operation without background work; 0 if unknown
	samples int           // how many means are in usual, up to 1/learning
	loud    time.Duration // how long there has been background work above the floor
	rest    time.Duration // how much longer the rate stays at the floor; 0 if it does not rest
	slow    bool          // the last window was slow
}

// effective returns the rate that is in force.
func (s *steering) effective() float64 {
	if s.rest > 0 {
		return s.floor
	}
	return s.rate
}

// judge adapts the rate to the window that has just ended.
func (s *steering) judge(w sample) {
	if w.operations == 0 { // there is no client to yield to
		s.rate, s.loud, s.rest, s.slow = s.ceiling, 0, 0, false
		return
	}
	// The usual mean is learned only without background work, or with as little as at the floor.
	// Otherwise a long transfer would teach that its own interference is usual.
	atFloor := s.effective() <= s.floor
	quiet := atFloor || !w.worked
	s.slow = s.usual > 0 && w.mean > time.Duration(slower*float64(s.usual)) && w.mean > s.usual+slack
	if quiet {
		s.learn(w.mean)
	}
	s.updateRest(quiet, w.lasted)
	limit := s.ceiling
	if float64(w.operations) >= busyRate*w.lasted.Seconds() {
		limit = s.busy
	}
	switch {
	case s.slow:
		s.rate = max(s.floor, min(limit, s.rate*decrease))
	case s.rest == 0:
		s.rate = min(limit, s.rate+(s.ceiling-s.floor)/steps)
	}
}

// learn moves the usual mean towards m. The first samples all have the same weight.
func (s *steering) learn(m time.Duration) {
	s.samples = min(s.samples+1, int(math.Round(1/learning)))
	s.usual += time.Duration(float64(m-s.usual) / float64(s.samples))
}

// updateRest ends a rest that has lasted long enough, and begins one after a long time of
// background work, or at once when no usual mean is known yet.
func (s *steering) updateRest(quiet bool, lasted time.Duration) {
	switch {
	case s.rest > 0:
		s.rest, s.loud = max(0, s.rest-lasted), 0
	case quiet:
		s.loud = 0
	default:
		s.loud += lasted
		if s.loud >= maxLoud || s.usual == 0 {
			s.rest = restFor
		}
	}
}
