package replica

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"cartwheel/internal/base/valuesize"
	"cartwheel/internal/cluster/lag"
	"cartwheel/internal/cluster/transport"
)

// BreakerConfig configures when a [Breaker] treats its peer as unresponsive. Zero fields take their
// defaults.
type BreakerConfig struct {
	// Patience is the timeout after which a peer with calls in flight is unresponsive if nothing
	// has arrived from it. The timeout is extended by the time that the pending request bytes need
	// on a slow link. The default is 1 s, which is less than gossip and the transport need to
	// detect a failure.
	Patience time.Duration
	// Failures is the number of calls that must have had no response before the breaker opens. The
	// default is 5.
	Failures int
	// Pause is how long an open breaker rejects all calls before it lets one call probe the peer.
	// The default is 1 s.
	Pause time.Duration
	// MaxBytes limits the total size of the requests in flight to the peer, so that an unresponsive
	// peer cannot exhaust this node's memory. Further calls fail with [quorum.Busy]. A request that
	// is alone may have any size. Large requests count apart, up to largeBytesFactor times this
	// limit. The default is 64 MiB.
	MaxBytes int64
	// Logger records when the breaker opens and closes. The default discards the messages.
	Logger *slog.Logger
}

// WithDefaults returns c with each zero field set to its default.
func (c BreakerConfig) WithDefaults() BreakerConfig {
	c.Patience = cmp.Or(c.Patience, time.Second)
	c.Failures = cmp.Or(c.Failures, 5)
	c.Pause = cmp.Or(c.Pause, time.Second)
	c.MaxBytes = cmp.Or(c.MaxBytes, 64<<20)
	if c.Logger == nil {
		c.Logger = slog.New(slog.DiscardHandler)
	}
	return c
}

const (
	// minLinkSpeed is the lowest throughput that a healthy connection is assumed to have, in bytes
	// per second.
	minLinkSpeed = 8 << 20
	// checksPerTimeout is how often the breaker checks the peer within BreakerConfig.Patience. The
	// breaker therefore detects a failure at most a quarter of that timeout late.
	checksPerTimeout = 4
	// hangTimeoutFactor multiplies the timeout for a peer that shows signs of life but responds to
	// no call. Such a peer's disk may be hung, but it may also just be busy for a few seconds.
	hangTimeoutFactor = 10
	// largeBytesFactor leaves room for both queues of large writes, and for as much again at a
	// replica that has fallen behind the quorum.
	largeBytesFactor = 2
	// overloadCalls is the number of calls in flight at which a peer counts as overloaded. The
	// coordinator then skips the peer in puts, or rejects a put whose quorum needs the peer. The
	// value is half of what the transport accepts.
	overloadCalls = 2048
)

// A Breaker is the circuit breaker for one peer. It rejects calls to an unresponsive peer, because
// each of them would wait for its full timeout. It also limits the memory of the calls in flight. A
// peer keeps its Breaker when its address changes. A Breaker is safe for concurrent use, has no
// goroutine, and does not need to be closed.
//
// The breaker reacts to the absence of any traffic and not to latency, because a busy peer responds
// late but is still working. It has the usual three states:
//
//   - Closed: all calls are sent. The breaker opens when calls are in flight and nothing has arrived
//     from the peer for BreakerConfig.Patience.
//   - Open: calls fail immediately for BreakerConfig.Pause.
//   - Half-open: one call at a time probes the peer. Any response closes the breaker, even a refusal
//     or a late response.
//
// A peer whose disk is hung still shows signs of life, and may serve reads from memory. Reads and
// writes therefore have separate states, which are called lanes. A lane without responses opens
// after hangTimeoutFactor times the timeout, even if the peer shows signs of life.
//
// For example, with the defaults, n2 is paused while five writes to it are in flight:
//
//	0 s   nothing arrives from n2 any more
//	1 s   the write lane opens, so further writes fail immediately and go to fallback nodes
//	2 s   one write probes n2
//	3 s   the probe has had no response, so the next probe follows a second later
//
// The lane closes when n2 resumes and responds to any of these calls. If they have all failed by then, the lane closes as
// soon as n2 is heard in another way, for example when it accepts a new connection.
type Breaker struct {
	cfg        BreakerConfig
	closed     atomic.Bool
	overloaded atomic.Bool // half of the allowed calls or bytes are in flight

	opened, failedFast, full atomic.Uint64

	meter      lag.Meter                  // times the calls, but has no influence on the breaker
	leaseTerms atomic.Pointer[leaseTerms] // kept here because they outlive a Remote; nil at first
	tickets    tickets

	mu         sync.Mutex
	idleTime   func() time.Duration // returns the time since anything arrived from the peer
	idleChecks int                  // consecutive checks at which nothing had arrived
	lanes      [numLanes]lane
	timerArmed bool  // a timer will call checkPeer
	calls      int   // number of calls in flight
	bytes      int64 // total request size of the calls in flight
	largeBytes int64 // the part of bytes that belongs to large requests

	loggedClosed atomic.Bool // whether the last log message reported the breaker as closed
}

// These constants index Breaker.lanes.
const (
	readLane = iota
	writeLane
	numLanes
)

var meterLanes = [numLanes]lag.Lane{readLane: lag.Reads, writeLane: lag.Writes}

// lane is the breaker's state for either reads or writes. It measures time in checks instead of
// reading the clock. If this process is paused, no checks run either, so the peer is not blamed for
// the pause.
type lane struct {
	callsSinceResponse int // number of calls since the last response
	// responsive is set if, since the last check, a response has arrived or no call was waiting for
	// a while.
	responsive    bool
	stalledChecks int // consecutive checks that found responsive unset
	inFlight      int
	open          bool
	openedAt      time.Time // when the lane last found the peer unresponsive
	heldUntil     time.Time // a call that has timed out counts as unanswered until then
	probing       bool      // a call is probing the peer while the lane is open
	nextProbeAt   time.Time // the earliest time for the next probe
}

// NewBreaker returns a closed breaker for one peer.
func NewBreaker(cfg BreakerConfig) *Breaker {
	b := &Breaker{cfg: cfg.WithDefaults()}
	b.closed.Store(true)
	b.loggedClosed.Store(true)
	return b
}

// setIdleTimeFunc sets the function that returns the time since anything arrived from the peer.
func (b *Breaker) setIdleTimeFunc(idleTime func() time.Duration) {
	b.mu.Lock()
	b.idleTime = idleTime
	b.mu.Unlock()
}

// isClosed reports whether both lanes are closed.
func (b *Breaker) isClosed() bool {
	b.closeRecoveredLanes()
	return b.closed.Load()
}

// closeRecoveredLanes closes each open lane whose peer is back. The caller must not hold b.mu.
func (b *Breaker) closeRecoveredLanes() {
	if b.closed.Load() {
		return
	}

	now := time.Now()
	heardAt := now.Add(-b.timeSinceHeard())

	b.mu.Lock()
	for i := range b.lanes {
		if l := &b.lanes[i]; l.hasRecovered(heardAt, now) {
			b.closeLocked(l)
		}
	}
	b.mu.Unlock()
	b.logChange()
}

// hasRecovered reports whether an open lane has lost its reason to be open, given the time at which the peer was last heard.
// A peer with a hung disk is heard too, but its unanswered calls keep the lane open.
func (l *lane) hasRecovered(heardAt, now time.Time) bool {
	hasUnansweredCalls := l.inFlight > 0 || now.Before(l.heldUntil)
	return l.open && !hasUnansweredCalls && heardAt.After(l.openedAt)
}

// timeSinceHeard returns the time since anything arrived from the peer. It takes the transport's locks, so the caller must
// not hold b.mu.
func (b *Breaker) timeSinceHeard() time.Duration {
	b.mu.Lock()
	idleTime := b.idleTime
	b.mu.Unlock()
	return idleTime()
}

// allowsCalls reports whether the breaker would currently allow both a read and a write.
func (b *Breaker) allowsCalls() bool {
	if b.isClosed() {
		return true
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.lanes[readLane].allowsCall() && b.lanes[writeLane].allowsCall()
}

// allowsWrites reports whether the breaker would currently allow a write.
func (b *Breaker) allowsWrites() bool {
	b.closeRecoveredLanes()

	b.mu.Lock()
	defer b.mu.Unlock()
	return b.lanes[writeLane].allowsCall()
}

// callSize is the size of a request, and says against which allowance the request counts.
type callSize struct {
	bytes   int64
	isLarge bool
}

func sizeOf(bytes int) callSize { return callSize{int64(bytes), valuesize.IsLarge(int64(bytes))} }

// trackedCall is a call in flight that a Breaker has registered.
type trackedCall struct {
	breaker   *Breaker
	lane      int
	size      callSize
	isProbe   bool // the call probes a peer whose lane is open
	forwarded bool // the peer waits for other nodes before it responds
	timed     lag.Call
}

var (
	errOpen = errors.New("the node has not responded recently (circuit breaker open)")
	errFull = errors.New("too many request bytes are waiting for a response")
)

// registerCall admits a call whose request has the given size. It returns errFull or errOpen if the
// call must not be sent. Otherwise the caller must call trackedCall.finish exactly once. A call
// that is admitted to an open lane becomes that lane's probe. Set forwarded if the peer waits for
// other nodes before it responds, because a delay then says nothing about the peer's health.
func (b *Breaker) registerCall(laneIndex int, size callSize, forwarded bool) (trackedCall, error) {
	b.closeRecoveredLanes()

	b.mu.Lock()
	defer b.mu.Unlock()
	if !b.hasRoomLocked(size) {
		b.full.Add(1)
		return trackedCall{}, fmt.Errorf("%w: %d", errFull, b.bytes)
	}
	l := &b.lanes[laneIndex]
	f := trackedCall{breaker: b, lane: laneIndex, size: size, isProbe: l.open, forwarded: forwarded}
	if l.open {
		if !l.allowsCall() {
			b.failedFast.Add(1)
			return trackedCall{}, errOpen
		}
		// Setting responsive gives the probe the full timeout, regardless of earlier checks.
		l.probing, l.responsive = true, true
	}
	// Do not count a forwarded put. It waits for other nodes, so the peer would be blamed for their
	// failures.
	if !forwarded {
		// The idle period before this call must not count against the peer.
		l.responsive = l.responsive || l.callsSinceResponse == 0 && b.timerArmed
		l.callsSinceResponse++
		f.timed = b.meter.BeginWithSize(meterLanes[laneIndex], size.bytes)
	}
	l.inFlight++
	b.addInFlightLocked(1, f.size)
	// The timer runs only while calls are in flight, so an idle breaker costs nothing.
	if !b.timerArmed {
		b.timerArmed = true
		time.AfterFunc(b.cfg.Patience/checksPerTimeout, b.checkPeer)
	}
	return f, nil
}

func (b *Breaker) hasRoom(size callSize) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.hasRoomLocked(size)
}

// hasRoomLocked reports whether a request of the given size fits into its allowance, or would be alone there.
func (b *Breaker) hasRoomLocked(size callSize) bool {
	used := b.bytes - b.largeBytes
	limit := b.cfg.MaxBytes
	if size.isLarge {
		used = b.largeBytes
		limit *= largeBytesFactor
	}
	return used == 0 || used+size.bytes <= limit
}

// addInFlightLocked adds a number of calls of the given size to those in flight, and updates the
// overloaded flag. Large calls do not count towards its bytes, because the flag rejects small writes.
func (b *Breaker) addInFlightLocked(calls int, size callSize) {
	b.calls += calls
	b.bytes += int64(calls) * size.bytes
	if size.isLarge {
		b.largeBytes += int64(calls) * size.bytes
	}

	overloaded := b.calls >= overloadCalls || b.bytes-b.largeBytes > b.cfg.MaxBytes/2
	if overloaded != b.overloaded.Load() {
		b.overloaded.Store(overloaded)
	}
}

// allowsCall reports whether a call may be sent: either the breaker has not tripped for this lane
// (reads or writes), or the next probe is due and no probe is in flight.
func (l *lane) allowsCall() bool { return !l.open || !l.probing && !time.Now().Before(l.nextProbeAt) }

// checkPeer trips the breaker for reads, writes or both if those calls have had no response for too
// long, and logs any change of state. It runs on a timer, which it restarts while calls are in
// flight.
func (b *Breaker) checkPeer() {
	interval := b.cfg.Patience / checksPerTimeout
	alive := b.timeSinceHeard() < interval
	b.mu.Lock()
	// Extend the timeout by the time that the pending requests need on a slow but healthy link.
	timeoutChecks := checksPerTimeout + int(time.Duration(b.bytes)*(time.Second/minLinkSpeed)/interval)
	if b.idleChecks++; alive {
		b.idleChecks = 0
	}
	for i := range b.lanes {
		l := &b.lanes[i]
		// A check counts against the peer only while calls of this lane are waiting for a response.
		if l.stalledChecks++; l.responsive || b.calls == 0 || l.callsSinceResponse == 0 && !l.probing {
			l.stalledChecks, l.responsive = 0, false
		}
		// The peer is unresponsive if nothing at all arrives from it. It is also unresponsive if it
		// shows signs of life but has not responded in this lane for much longer, which indicates a
		// hung disk.
		unresponsive := l.stalledChecks >= timeoutChecks && b.idleChecks >= checksPerTimeout ||
			l.stalledChecks >= hangTimeoutFactor*timeoutChecks
		// A failed probe keeps the lane open. A closed lane opens only if several calls are
		// waiting, because a single call may just be slow.
		if unresponsive && (l.probing || !l.open && l.callsSinceResponse >= b.cfg.Failures) {
			b.openLocked(l)
		}
	}
	if b.timerArmed = b.calls > 0; b.timerArmed {
		time.AfterFunc(interval, b.checkPeer)
	}
	b.mu.Unlock()
	b.logChange()
}

// openLocked trips the breaker for l, which covers either reads or writes. Such calls then fail
// fast for cfg.Pause, after which one call may probe the peer. The caller must hold b.mu.
func (b *Breaker) openLocked(l *lane) {
	if !l.open {
		b.opened.Add(1)
	}
	l.open, l.probing, l.nextProbeAt = true, false, time.Now().Add(b.cfg.Pause)
	l.openedAt = time.Now()
	b.closed.Store(false)
}

// closeLocked closes l, and forgets the calls that have had no response. The caller must hold b.mu.
func (b *Breaker) closeLocked(l *lane) {
	l.open = false
	l.probing = false
	l.callsSinceResponse = 0
	l.responsive = true
	b.closed.Store(!b.lanes[readLane].open && !b.lanes[writeLane].open)
}

// finish records the outcome of the call in its breaker. err is the transport's error, so it is nil
// for any response, including a refusal. A response closes the call's lane if the lane is open.
func (f trackedCall) finish(err error) {
	f.timed.End(err)
	b := f.breaker
	b.mu.Lock()
	b.addInFlightLocked(-1, f.size)
	l := &b.lanes[f.lane]
	l.inFlight--
	switch {
	case err == nil:
		l.callsSinceResponse, l.responsive = 0, true
		// Any response closes the lane, even a late response to a call from before the lane opened.
		if l.open {
			b.closeLocked(l)
		}
	case errors.Is(err, transport.ErrTimeout):
		// A timeout alone proves nothing, because the call's timeout may have been very short. The
		// call stays in callsSinceResponse, and checkPeer decides. An open lane stays open until
		// the next probe has had time to take the call's place.
		untilProbe := max(0, time.Until(l.nextProbeAt))
		l.heldUntil = time.Now().Add(untilProbe + b.cfg.Pause)
	default:
		// The transport failed the call immediately, for example because the peer is still
		// starting. Such a failure does not delay the caller, so it is not counted. Otherwise nodes
		// that start together would begin with open breakers to each other.
		if !f.forwarded {
			l.callsSinceResponse = max(0, l.callsSinceResponse-1)
		}
	}
	if f.isProbe && err != nil {
		l.probing = false
	}
	b.mu.Unlock()
	b.logChange()
}

// logChange logs a message if the breaker has opened or closed since the last message. Half-open
// counts as open.
func (b *Breaker) logChange() {
	closed := b.closed.Load()
	switch {
	case b.loggedClosed.Load() == closed || b.loggedClosed.Swap(closed) == closed:
	case closed:
		b.cfg.Logger.Info("peer is responding again")
	default:
		b.cfg.Logger.Warn("peer is unresponsive; requests to it fail immediately until it responds (circuit breaker open)")
	}
}
