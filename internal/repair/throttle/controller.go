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
	// The rate then stays at or below Config.Busy even if latency is low. Without spare CPUs,
	// background work reduces client throughput before it affects their latency.
	busyRate = 100

	// After a slow window, the rate is multiplied by decreaseFactor. After any other window, it
	// rises by 1/increaseSteps of its range. It therefore takes one second to fall from the maximum
	// to the minimum, and five seconds to recover.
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

// sample holds the measurements of one window.
type sample struct {
	operations    int64
	mean          time.Duration // the mean latency of an operation
	duration      time.Duration // the length of the window
	hadBackground bool          // there was background work
}

// controller computes the rate from samples, by additive increase and multiplicative decrease. It
// does no I/O, and is not safe for concurrent use. The rate stays between minRate and maxRate, and
// is at most busyLimit after a window with busy clients.
type controller struct {
	minRate, busyLimit, maxRate float64

	rate             float64       // the rate outside of calibration
	baseline         time.Duration // the mean latency without background work, or 0 if unknown
	samples          int           // the number of windows in the baseline, up to 1/baselineWeight
	sinceCalibration time.Duration // how long background work has been running above minRate
	calibrationLeft  time.Duration // how much longer the rate stays at minRate, or 0
	slow             bool          // the last window was slow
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
	if w.operations == 0 { // There are no clients to protect.
		c.rate, c.sinceCalibration, c.calibrationLeft, c.slow = c.maxRate, 0, 0, false
		return
	}
	// Update the baseline only without background work, or at the minimum rate. Otherwise the
	// interference of a long transfer would become part of the baseline.
	atMinimum := c.effectiveRate() <= c.minRate
	quiet := atMinimum || !w.hadBackground
	c.slow = c.baseline > 0 && w.mean > time.Duration(slowFactor*float64(c.baseline)) && w.mean > c.baseline+slowMargin
	if quiet {
		c.updateBaseline(w.mean)
	}
	c.updateCalibration(quiet, w.duration)
	limit := c.maxRate
	if float64(w.operations) >= busyRate*w.duration.Seconds() {
		limit = c.busyLimit
	}
	switch {
	case c.slow:
		c.rate = max(c.minRate, min(limit, c.rate*decreaseFactor))
	case c.calibrationLeft == 0:
		c.rate = min(limit, c.rate+(c.maxRate-c.minRate)/increaseSteps)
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
