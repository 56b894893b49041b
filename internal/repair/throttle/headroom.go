package throttle

import "time"

const (
	// period is how long the headroom measures before each decision. It looks for much smaller
	// differences than the controller does, so a single window would be too noisy.
	period = time.Second

	// Busy clients suffer if they lose this share of their throughput, or if their latency grows by
	// this share plus latencyMargin.
	tolerance     = 0.1
	latencyMargin = 50 * time.Microsecond

	// After each period, the limit is multiplied by one of these factors.
	growthWithClients = 1.25
	growthWhenIdle    = 2
	shrinkFactor      = 0.8
	// The limit grows to at most unusedFactor times the rate that was really used. The factor leaves
	// room for a job that alternates between waiting and working.
	unusedFactor = 4
	// highestRate is 4 GiB per second.
	highestRate = 4 << 30 / ObjectBytes

	// Fast background work leaves compactions and cold caches behind, which still slow down clients
	// during a calibration. The reference may therefore get worse only after the work has stayed
	// below raisedFactor times the default cap for settleTime.
	raisedFactor = 1.5
	settleTime   = 30 * time.Second

	// If a steady load suddenly completes no operations, its clients may be blocked rather than gone.
	// They count as suffering for stallTime.
	stallTime = 5 * time.Second
)

// headroom finds out how far this machine can exceed the controller's default caps, which suit a
// small machine. It is not safe for concurrent use.
type headroom struct {
	limit float64 // the cap that has proved harmless, which matters only above the default cap

	recent, quiet sample        // the unfinished periods: outside of calibrations, and with little background work
	wasBusy       bool          // clients were busy in the last window
	stallLeft     time.Duration // what remains of stallTime

	// The reference is what clients get with little background work.
	throughput float64       // operations per second
	latency    time.Duration // 0 if unknown
	settleLeft time.Duration // how much longer the reference may only improve
}

// observe accounts for a window in which defaultCap applied. quiet means that the window had little
// or no background work.
func (h *headroom) observe(w sample, defaultCap float64, quiet, calibrating bool) {
	if w.isBusy() && !h.wasBusy { // The limit has not been tried with these clients.
		h.limit, h.recent, h.quiet = 0, sample{}, sample{}
	}
	h.wasBusy = w.isBusy()
	h.settleLeft = max(0, h.settleLeft-w.duration)
	if quiet && w.operations > 0 {
		if h.quiet.add(w); h.quiet.duration >= period {
			h.updateReference(h.quiet)
			h.quiet = sample{}
		}
	}
	if !calibrating {
		if h.recent.add(w); h.recent.duration >= period {
			h.adjustLimit(h.recent, defaultCap)
			h.recent = sample{}
		}
	}
}

func (h *headroom) updateReference(p sample) {
	if h.settleLeft == 0 || h.latency == 0 {
		h.throughput, h.latency = p.throughput(), p.mean
		return
	}
	h.throughput, h.latency = max(h.throughput, p.throughput()), min(h.latency, p.mean)
}

func (h *headroom) adjustLimit(p sample, defaultCap float64) {
	used := float64(p.objects) / p.duration.Seconds()
	if used > raisedFactor*defaultCap {
		h.settleLeft = settleTime
	}
	// The load may have grown since the last calibration, which must not hide a loss.
	h.throughput = max(h.throughput, (1-tolerance)*p.throughput())
	if h.stallLeft = max(0, h.stallLeft-p.duration); p.throughput() >= minOperations {
		h.stallLeft = stallTime
	}
	growth := growthWithClients
	if p.operations == 0 && h.stallLeft == 0 {
		growth = growthWhenIdle
	} else if h.mayHarmClients(p) {
		h.limit = shrinkFactor * min(h.limit, used)
		return
	}
	// An unused limit shrinks gradually, so that it survives a short gap between two jobs.
	h.limit = max(shrinkFactor*h.limit, min(growth*max(h.limit, defaultCap), unusedFactor*used, highestRate))
}

// mayHarmClients reports whether clients fared worse in p than the reference, or the reference is
// unknown.
func (h *headroom) mayHarmClients(p sample) bool {
	switch {
	case h.latency == 0, p.operations == 0:
		return true
	case !p.isBusy(): // So few operations show only large differences.
		return isSlow(p.mean, h.latency)
	}
	return p.throughput() < (1-tolerance)*h.throughput || p.mean > time.Duration((1+tolerance)*float64(h.latency))+latencyMargin
}
