package throttle

import (
	"math"
	"time"
)

const (
	// window is the period over which latencies are averaged. It is long enough to contain some
	// operations at any load that background work could disturb, and short enough to back off
	// within a second.
	window = 100 * time.Millisecond
	// A window with fewer than minOperations is extended, up to maxWindow.
	minOperations = 8
	maxWindow     = time.Second

	// A window is slow if its mean latency exceeds the baseline both by the factor slowFactor and
	// by slowMargin. Smaller differences are scheduler noise.
	slowFactor = 1.5
	slowMargin = 200 * time.Microsecond
	// busyRate is the number of client operations per second from which the node counts as busy.
	// Low latency alone then does not raise the rate above Config.Busy. Without spare CPUs,
	// background work reduces client throughput before it affects their latency.
	busyRate = 100

	// After a slow window, the rate is multiplied by decreaseFactor. After any other window, it
	// rises by 1/increaseSteps of its range. It therefore takes one second to fall from the default
	// cap to the minimum, and five seconds to recover.
	decreaseFactor = 0.7
	increaseSteps  = 50
	// baselineWeight is the weight of a new window in the baseline, after the first few windows. A
	// lasting change in the load, such as larger values, first looks slow. The rate then falls to
	// the minimum, where the new latency becomes the baseline within seconds.
	baselineWeight = 1.0 / 32

	// After calibrateAfter of background work above the minimum rate, the rate drops to the minimum
	// for calibrationTime, so that the baseline can be measured again.
	calibrateAfter  = 10 * time.Second
	calibrationTime = time.Second
)

// sample holds the measurements of one window, or of several.
type sample struct {
	operations int64
	mean       time.Duration // the mean latency of an operation
	duration   time.Duration // the length of the window
	objects    int64         // the background work in the busiest direction
}

func (s *sample) add(w sample) {
	if s.operations += w.operations; w.operations > 0 {
		s.mean += (w.mean - s.mean) * time.Duration(w.operations) / time.Duration(s.operations)
	}
	s.duration += w.duration
	s.objects += w.objects
}

func (s *sample) throughput() float64 { return float64(s.operations) / s.duration.Seconds() }

func (s *sample) isBusy() bool { return s.throughput() >= busyRate }

func isSlow(mean, baseline time.Duration) bool {
	return mean > time.Duration(slowFactor*float64(baseline)) && mean > baseline+slowMargin
}

// controller computes the rate from samples, by additive increase and multiplicative decrease. It
// does no I/O, and is not safe for concurrent use. The rate is at least minRate. Its cap is maxRate,
// or busyLimit after a window with busy clients, unless the headroom allows more.
type controller struct {
	minRate, busyLimit, maxRate float64
	hasFixedCaps                bool // the headroom is not used
	headroom                    headroom

	rate             float64       // the rate outside of calibration
	baseline         time.Duration // the mean latency without background work, or 0 if unknown
	samples          int           // the number of windows in the baseline, up to 1/baselineWeight
	sinceCalibration time.Duration // how long background work has been running above minRate
	calibrationLeft  time.Duration // how much longer the rate stays at minRate, or 0
	slow             bool          // the last window was slow
}

// newController returns a controller that starts with a calibration. minimum, in objects per second,
// raises each limit of cfg that is lower.
func newController(cfg Config, minimum float64) controller {
	c := controller{hasFixedCaps: cfg.Busy > 0 || cfg.Ceiling > 0, calibrationLeft: calibrationTime}
	cfg = cfg.WithDefaults()
	c.minRate, c.busyLimit, c.maxRate = max(cfg.Floor, minimum), max(cfg.Busy, minimum), max(cfg.Ceiling, minimum)
	c.rate = c.minRate
	return c
}

// effectiveRate returns the rate that applies now, which is minRate during calibration.
func (c *controller) effectiveRate() float64 {
	if c.calibrationLeft > 0 {
		return c.minRate
	}
	return c.rate
}

// adjustRate adapts the rate to the window that has just ended. It lowers the rate if clients were
// slower than the baseline, raises it otherwise, and sets it to the maximum if there were no
// clients. It also updates the baseline and the calibration.
func (c *controller) adjustRate(w sample) {
	// Update the baseline only without background work, or at the minimum rate. Otherwise the
	// interference of a long transfer would become part of the baseline.
	atMinimum := c.effectiveRate() <= c.minRate
	quiet := atMinimum || w.objects == 0
	limit := c.maxRate
	if w.isBusy() {
		limit = c.busyLimit
	}
	if !c.hasFixedCaps {
		c.headroom.observe(w, limit, quiet, c.calibrationLeft > 0)
		limit = max(limit, c.headroom.limit)
	}
	if w.operations == 0 { // There are no clients to protect.
		c.rate, c.sinceCalibration, c.calibrationLeft, c.slow = limit, 0, 0, false
		return
	}
	c.slow = c.baseline > 0 && isSlow(w.mean, c.baseline)
	if quiet {
		c.updateBaseline(w.mean)
	}
	c.updateCalibration(quiet, w.duration)
	switch {
	case c.slow:
		c.rate = max(c.minRate, min(limit, c.rate*decreaseFactor))
	case c.calibrationLeft == 0:
		c.rate = min(limit, c.rate+(max(limit, c.maxRate)-c.minRate)/increaseSteps)
	default:
		c.rate = min(limit, c.rate)
	}
}

// updateBaseline moves the baseline towards the mean latency m. The first samples all have the same
// weight.
func (c *controller) updateBaseline(m time.Duration) {
	c.samples = min(c.samples+1, int(math.Round(1/baselineWeight)))
	c.baseline += time.Duration(float64(m-c.baseline) / float64(c.samples))
}

// updateCalibration advances the calibration timers by one window of the given duration. A
// calibration is a period at the minimum rate, in which the baseline latency is measured. A new one
// starts after calibrateAfter of background work, or immediately if no baseline is known yet. quiet
// means that the window had little or no background work.
func (c *controller) updateCalibration(quiet bool, duration time.Duration) {
	switch {
	case c.calibrationLeft > 0:
		c.calibrationLeft, c.sinceCalibration = max(0, c.calibrationLeft-duration), 0
	case quiet:
		c.sinceCalibration = 0
	default:
		c.sinceCalibration += duration
		if c.sinceCalibration >= calibrateAfter || c.baseline == 0 {
			c.calibrationLeft = calibrationTime
		}
	}
}
