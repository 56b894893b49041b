package lag

import (
	"sync"
	"sync/atomic"
	"time"

	"cartwheel/internal/base/valuesize"
)

const (
	// A period ends when it has lasted minPeriod and has had minPeriodSamples successful calls. A delay counts in its own
	// period and in the next one, so time alone never clears a peer's record.
	minPeriod        = 2 * time.Second
	minPeriodSamples = 8
	// storePeriod is the length of a period for this node's own store, whose periods end by time alone. A delay therefore
	// leaves that record within minPeriod, and so no later than it leaves the record of a peer. Otherwise a burst that has
	// delayed all owners would make this node appear slow as soon as reads had cleared its peers.
	storePeriod = minPeriod / 2
	// maxDistance is the longest round trip that distance can explain. It is assumed until a faster call has been seen.
	maxDistance = 200 * time.Millisecond
	// probeInterval is how long a member must have had no timed write or probe before it is probed.
	probeInterval = 100 * time.Millisecond
	// maxTimedBytes is the size of the largest call that is timed.
	maxTimedBytes = 2 * valuesize.DefaultLimit
	// waitMemory is how long a wait that has caused a probe counts as usual.
	waitMemory = 10 * time.Second
)

// history summarizes the finished calls to one member. It reads no clock.
type history struct {
	fastest        time.Duration // valid if hasSucceeded
	hasSucceeded   bool
	peak, lastPeak time.Duration // the longest calls of this period and of the previous period
	samples        int
	periodStart    time.Time
	isOwnStore     bool
}

// expire ends the periods of this node's own store that have passed. The store needs no successful calls to clear its
// record: it receives the writes of its keys even while it is avoided, so a slow disk renews the record by itself.
func (h *history) expire(now time.Time) {
	if !h.isOwnStore {
		return
	}

	switch age := now.Sub(h.periodStart); {
	case age >= 2*storePeriod:
		h.lastPeak = 0
		h.peak = 0
		h.periodStart = now
	case age >= storePeriod:
		h.lastPeak = h.peak
		h.peak = 0
		h.periodStart = h.periodStart.Add(storePeriod)
	}
}

// add records a call that has ended at now. A failure can prove that the member is slow, but not that it is fast.
func (h *history) add(took time.Duration, succeeded bool, now time.Time) {
	h.peak = max(h.peak, took)
	if !succeeded {
		return
	}
	h.fastest, h.hasSucceeded = min(h.distance(), took), true
	if h.samples++; h.samples >= minPeriodSamples && now.Sub(h.periodStart) >= minPeriod {
		h.peak, h.lastPeak, h.samples, h.periodStart = 0, h.peak, 0, now
	}
}

func (h *history) distance() time.Duration {
	if !h.hasSucceeded {
		return maxDistance
	}
	return h.fastest
}

// Lane separates reads from writes, so that reads from memory cannot hide a hung disk.
type Lane uint8

const (
	Reads Lane = iota
	Writes
	numLanes
)

// Meter measures the calls to one member. It times one call per lane at a time, which is enough to notice a stall. The zero
// value measures a peer. A Meter is safe for concurrent use, and has no goroutine.
type Meter struct {
	timing [numLanes]atomic.Bool

	mu      sync.Mutex
	started [numLanes]time.Time // zero unless a call is being timed
	history history
	probe   Probe

	roundTrip atomic.Pointer[func() time.Duration]

	lastWrite    time.Duration // the duration of the latest timed write or probe
	lastWriteEnd time.Time
	storeLag     time.Duration // what that call has reported about the store, if it was a probe

	probedWait time.Duration // the wait that has caused the latest probe of probeAfterWait
	probedAt   time.Time
}

// NewStoreMeter returns the Meter for this node's own store.
func NewStoreMeter() *Meter { return &Meter{history: history{isOwnStore: true}} }

// Call is a call in flight. The zero value is a call that is not timed.
type Call struct {
	meter *Meter
	lane  Lane
}

// Begin registers a call that the member can serve without other nodes. The caller must call End exactly once.
func (m *Meter) Begin(lane Lane) Call {
	if m.timing[lane].Load() || m.timing[lane].Swap(true) {
		return Call{}
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.started[lane] = time.Now()
	return Call{m, lane}
}

// BeginWithSize is like Begin for a call that carries n bytes. A call of several megabytes is not timed, because it would
// make a healthy member appear slow.
func (m *Meter) BeginWithSize(lane Lane, n int64) Call {
	if n > maxTimedBytes {
		return Call{}
	}
	return m.Begin(lane)
}

// End records the call's result.
func (c Call) End(err error) { c.endWithLag(0, err) }

func (c Call) endWithLag(storeLag time.Duration, err error) {
	m := c.meter
	if m == nil {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	now := time.Now()
	took := now.Sub(m.started[c.lane])
	m.history.expire(now)
	m.history.peak = max(m.history.peak, took+storeLag)
	m.history.add(took, err == nil, now)
	if c.lane == Writes {
		m.lastWrite, m.lastWriteEnd = took, now
		m.storeLag = storeLag
	}
	m.started[c.lane] = time.Time{}
	m.timing[c.lane].Store(false)
}

// StoreLag returns the duration of the member's latest local write, if the latest timed write was a probe, and otherwise 0.
func (m *Meter) StoreLag() time.Duration {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.storeLag
}

// LatestWrite returns the duration of the latest timed write, or of the write in flight if that is longer.
func (m *Meter) LatestWrite() time.Duration {
	m.mu.Lock()
	defer m.mu.Unlock()
	if started := m.started[Writes]; !started.IsZero() {
		return max(m.lastWrite, time.Since(started))
	}
	return m.lastWrite
}

// Probe asks a member for the LatestWrite of its own store. It must not block, and must call done exactly once.
type Probe func(done func(storeLag time.Duration, err error))

// SetProbe sets the member's probe. A Meter without a probe measures only the calls of others.
func (m *Meter) SetProbe(probe Probe) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.probe = probe
}

// SetRoundTrip sets the function that returns the usual round trip to the member.
func (m *Meter) SetRoundTrip(usual func() time.Duration) { m.roundTrip.Store(&usual) }

func (m *Meter) usualRoundTrip() time.Duration {
	if usual := m.roundTrip.Load(); usual != nil {
		return (*usual)()
	}
	return 0
}

// probeAfterWait sends a probe, unless a similar wait has recently caused one. If all disks are slow,
// every forwarded request would otherwise cause a probe.
func (m *Meter) probeAfterWait(waited time.Duration, now time.Time) {
	m.mu.Lock()
	isUsual := waited < 2*m.probedWait && now.Sub(m.probedAt) < waitMemory
	m.mu.Unlock()
	if !isUsual && m.sendProbe() {
		m.mu.Lock()
		defer m.mu.Unlock()
		m.probedWait, m.probedAt = waited, now
	}
}

// probeIfIdle sends a probe, unless recent writes already show how the member is doing.
func (m *Meter) probeIfIdle(now time.Time) {
	m.mu.Lock()
	idle := now.Sub(m.lastWriteEnd) >= probeInterval
	m.mu.Unlock()
	if idle {
		m.sendProbe()
	}
}

// sendProbe reports whether it has sent a probe. A write that is already being timed makes a probe unnecessary.
func (m *Meter) sendProbe() bool {
	m.mu.Lock()
	probe := m.probe
	m.mu.Unlock()
	if probe == nil {
		return false
	}
	call := m.Begin(Writes)
	if call.meter != nil {
		probe(call.endWithLag)
	}
	return call.meter != nil
}

// read returns the longest recent call, which may still be in flight, and the part of it that distance explains.
func (m *Meter) read(now time.Time) (peak, distance time.Duration) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.history.expire(now)
	peak = max(m.history.peak, m.history.lastPeak)
	for _, started := range m.started {
		if !started.IsZero() {
			peak = max(peak, now.Sub(started))
		}
	}
	return peak, m.history.distance()
}
