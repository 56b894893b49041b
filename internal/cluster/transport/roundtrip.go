package transport

import (
	"sync"
	"time"
)

// The usual round trip of a link is the duration of its fastest recent call. A busy peer, a slow
// disk or a pause can only make a call longer, so one undisturbed call reveals the distance.
// See docs/design/overload.md#distance.

const (
	// A period starts with a sample, and includes all samples of the next roundTripPeriod. The
	// estimate covers the last two periods, so the late responses after a pause cannot raise it.
	roundTripPeriod = time.Second

	// maxRoundTrip limits the estimate during an overload. It is twice the supported distance.
	maxRoundTrip = time.Second

	// A call with a request or a response above maxTimedBytes is not a sample, because it takes
	// many round trips. A link that carries only such calls gets its samples from probes.
	maxTimedBytes = defaultFrameBytes

	// handshakeRoundTrips is more than the longest handshake needs: two round trips for the query of
	// the TLS mode, and one each for TCP, TLS, the certificates and the hello.
	handshakeRoundTrips = 7
)

// roundTripEstimate holds the samples of one link. It reads no clock, and is safe for concurrent use.
type roundTripEstimate struct {
	mu                sync.Mutex
	fastest, previous time.Duration // the fastest calls of this period and of the period before
	periodStart       time.Time     // zero before the first sample
}

// add records a call that has ended at now.
func (e *roundTripEstimate) add(took time.Duration, now time.Time) {
	e.mu.Lock()
	defer e.mu.Unlock()

	switch {
	case e.periodStart.IsZero():
		e.previous = took
	case now.Sub(e.periodStart) >= roundTripPeriod:
		e.previous = e.fastest
	default:
		e.fastest = min(e.fastest, took)
		return
	}

	e.fastest = took
	e.periodStart = now
}

// guess sets the estimate until the first sample arrives. The time to open a TCP connection is only
// a guess, because a nearby proxy may have accepted the connection.
func (e *roundTripEstimate) guess(took time.Duration) {
	e.mu.Lock()
	defer e.mu.Unlock()

	if e.periodStart.IsZero() {
		e.fastest = took
		e.previous = took
	}
}

// get returns the usual round trip, and the start of the latest period.
func (e *roundTripEstimate) get() (usual time.Duration, measuredAt time.Time) {
	e.mu.Lock()
	defer e.mu.Unlock()

	return min(e.fastest, e.previous, maxRoundTrip), e.periodStart
}

// RoundTrip returns the usual round trip to addr, and about when it was last measured. Both are zero
// if t has not reached addr. The Transport measures only handshakes and the calls that others make.
func (t *Transport) RoundTrip(addr string) (usual time.Duration, measuredAt time.Time) {
	t.mu.RLock()
	p := t.mu.peers[addr]
	t.mu.RUnlock()

	if p == nil {
		return 0, time.Time{}
	}
	return p.roundTrip.get()
}

// LongestRoundTrip returns the usual round trip to the farthest address that t has recently called.
func (t *Transport) LongestRoundTrip() time.Duration {
	t.mu.RLock()
	defer t.mu.RUnlock()

	var longest time.Duration
	for _, p := range t.mu.peers {
		usual, _ := p.roundTrip.get()
		longest = max(longest, usual)
	}
	return longest
}
