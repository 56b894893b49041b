package throttle

import (
	"math"
	"time"
)

const (
	// window is the period after which the rate changes. A window with fewer than minOperations is
	// extended, up to referenceTime.
	window        = 100 * time.Millisecond
	minOperations = 8

	// The rate changes in steps of these factors. An extended window counts for up to maxSteps.
	decreaseFactor = 0.7
	increaseFactor = 1.2
	maxSteps       = 3

	// Above the resting rate, the limit stays within unusedFactor times the rate that is really used.
	// The factor leaves room for a job that alternates between waiting and working.
	unusedFactor = 8
	// highestRate is 4 GiB per second.
	highestRate = 4 << 30 / ObjectBytes

	// referenceTime is how long clients are measured without background work.
	referenceTime = time.Second
	// Background work leaves compactions and cold caches behind, so a measurement counts only after
	// settleTime without such work. Otherwise each reference would permit more harm than the last.
	settleTime = 10 * time.Second
	// Under client load, long work pauses for a new measurement after referenceLifetime.
	referenceLifetime = 4 * time.Minute
	// Fewer operations than this could miss the rare slow ones, and must not correct the reference.
	minCorrectionOperations = 200
)

// phase says what the controller is doing. It follows from the rates, so it is not stored.
//
//	measuring  ─ a second of measurement has ended ──────────────> adapting
//	adapting   ─ harm, an overload, or more clients than before ─> measuring
//	adapting   ─ the reference has expired ──────────────────────> renewing
//	renewing   ─ a measurement has replaced the reference ───────> adapting, at the earlier rate
//	renewing   ─ an overload ────────────────────────────────────> measuring
type phase int

const (
	// measuring keeps the rate at its minimum until one measurement is complete, even if that
	// measurement comes too soon after the work to become the reference.
	measuring phase = iota
	// adapting compares the clients' service with the reference, and moves the rate above its minimum.
	adapting
	// renewing keeps the rate at its minimum until the node has settled and the reference is new.
	renewing
)

// controller computes the rate from samples. It does no I/O, and is not safe for concurrent use.
// While it is adapting, it follows these rules:
//
//	the clients                           the rate
//	are slow                              falls after each window
//	are busy, and have lost throughput    falls once a second, because a window is too noisy
//	are busy, and have lost none          rises once a second
//	are few, or there are none            rises after each window
//
// A lasting change of the load either looks like harm or outgrows the reference. Both bring the rate
// to its minimum, where the reference is measured again.
type controller struct {
	caps         Config  // with defaults, and with the operator's minimum
	hasFixedCaps bool    // otherwise caps.Ceiling is only the resting rate
	rate         float64 // objects per second
	used         float64 // the rate of the work, averaged over about referenceTime
	throughput   float64 // the clients' operations per second, averaged likewise
	isBackingOff bool    // the last step was a fall
	recent       sample  // what busy clients have got since the last step

	reference    service // what clients get with little background work
	referenceAge time.Duration
	quiet        sample        // the unfinished measurement of the next reference
	working      sample        // the unfinished measurement for correctReference
	settleLeft   time.Duration // what remains of settleTime
	pausedRate   float64       // the rate to which the work returns after renewing; 0 in the other phases
}

// newController returns a controller that starts at the minimum rate. minimum, in objects per second,
// raises each limit of cfg that is lower.
func newController(cfg Config, minimum float64) controller {
	caps := cfg.WithDefaults()
	caps = Config{Floor: max(caps.Floor, minimum), Busy: max(caps.Busy, minimum), Ceiling: max(caps.Ceiling, minimum)}

	return controller{caps: caps, hasFixedCaps: cfg.Busy > 0 || cfg.Ceiling > 0, rate: caps.Floor}
}

func (c *controller) phase() phase {
	switch {
	case c.pausedRate > 0:
		return renewing
	case c.rate <= c.caps.Floor:
		return measuring
	}
	return adapting
}

func (c *controller) startMeasuring() { c.rate, c.pausedRate = c.caps.Floor, 0 }
func (c *controller) startRenewing()  { c.rate, c.pausedRate = c.caps.Floor, c.rate }
func (c *controller) finishRenewing() { c.rate, c.pausedRate = c.pausedRate, 0 }

func (c *controller) isReferenceExpired() bool { return c.referenceAge >= referenceLifetime }

// adjustRate adapts the rate to the window that has just ended.
func (c *controller) adjustRate(w sample) {
	weight := min(1, float64(w.duration)/float64(referenceTime))
	c.used += weight * (w.workRate() - c.used)
	c.throughput += weight * (w.service().throughput - c.throughput)
	c.recent.add(w)

	current := c.phase()
	isWorking := current == adapting && w.workRate() > c.caps.Floor
	hasMeasured := c.updateReference(w, isWorking)

	switch {
	case current != adapting && !hasMeasured:
		c.isBackingOff = c.isBackingOff || c.reference.isSlow(w)
	case current == renewing:
		if !c.isReferenceExpired() {
			c.finishRenewing()
		}
		c.recent = sample{}
	default:
		c.adapt(w, isWorking)
	}
}

// adapt takes one step of the rate, or starts another phase. It also takes the first step after measuring.
func (c *controller) adapt(w sample, isWorking bool) {
	steps := min(maxSteps, float64(w.duration)/float64(window))

	switch {
	case c.reference.isSlow(w):
		c.lowerRate(w, steps)
	case isWorking && c.reference.isOutgrownBy(c.throughput):
		c.startMeasuring()
	case c.isReferenceExpired() && w.operations > 0:
		c.startRenewing()
	case !c.reference.isBusy():
		c.raiseRate(w, steps)
	case c.recent.duration < referenceTime:
		return
	case c.reference.hasLostThroughput(c.recent):
		c.lowerRate(w, 1)
	default:
		c.raiseRate(w, 1)
	}
	c.recent = sample{}
}

// updateReference adds a window with little background work to the measurement of the reference, and
// reports whether that has completed the measurement.
func (c *controller) updateReference(w sample, isWorking bool) bool {
	c.referenceAge += w.duration

	if isWorking {
		c.quiet, c.settleLeft = sample{}, settleTime
		c.correctReference(w)
		return false
	}

	c.settleLeft -= min(c.settleLeft, w.duration)
	c.quiet.add(w)
	if c.quiet.duration < referenceTime {
		return false
	}

	measured := c.quiet.service()
	c.quiet = sample{}

	hasSettled := c.settleLeft == 0
	isUseless := c.reference.throughput == 0 || c.reference.isOutgrownBy(measured.throughput)
	if hasSettled || isUseless {
		c.reference, c.referenceAge, c.working = measured, 0, sample{}
	}
	return true
}

// correctReference lowers the latency of the reference if clients are far faster during the work. The
// reference was then measured during a disturbance, such as a cold cache or the failure of a member,
// and would let the work slow the clients down as much until it expires.
func (c *controller) correctReference(w sample) {
	c.working.add(w)
	isComplete := c.working.duration >= referenceTime && c.working.operations >= minCorrectionOperations
	if !isComplete {
		return
	}

	latency := c.working.mean
	c.working = sample{}

	wasDisturbed := c.reference.latency > 2*latency+latencyMargin
	if wasDisturbed {
		c.reference.latency = latency
	}
}

func (c *controller) lowerRate(w sample, steps float64) {
	// Lowering a limit that the work does not reach would not help the clients.
	reached := min(c.rate, max(c.used, w.workRate()))

	c.rate = max(c.caps.Floor, math.Pow(decreaseFactor, steps)*reached)
	c.isBackingOff = true
}

func (c *controller) raiseRate(w sample, steps float64) {
	raised := math.Pow(increaseFactor, steps) * c.rate
	if w.operations == 0 && c.reference.throughput == 0 {
		raised = max(2*raised, c.caps.Ceiling)
	}

	limit := max(c.caps.Ceiling, min(unusedFactor*c.used, highestRate))
	if c.hasFixedCaps {
		limit = c.caps.limitFor(w.service())
	}

	c.rate = min(raised, limit)
	c.isBackingOff = false
}

// expectedRate implements [Throttle.ExpectedRate]. Busy clients usually leave about Config.Busy.
func (c *controller) expectedRate() float64 {
	switch {
	case c.hasFixedCaps:
		return c.caps.limitFor(c.reference)
	case c.reference.isBusy():
		return c.caps.Busy
	}
	return highestRate
}
