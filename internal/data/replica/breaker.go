package replica

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"cartwheel/internal/cluster/transport"
)

// BreakerConfig says when a peer counts as silent. A zero field means its default.
type BreakerConfig struct {
	// Patience is how long a peer with calls under way may be silent. Bytes on their way to the
	// peer add the time that they take at slowLink. Default 1 s: less than gossip and transport
	// need to notice silence.
	Patience time.Duration
	// Failures is how many calls must be unanswered then. Default 5.
	Failures int
	// Pause is how long the peer then gets no call, before one call tries it. Default 1 s.
	Pause time.Duration
	// MaxBytes bounds the unanswered requests to the peer, so that a silent peer cannot hold the
	// node's memory. Further ones are refused as Busy; a single one may have any size. Default 64
	// MiB.
	MaxBytes int64
	// Logger gets the breaker's changes. Discards by default.
	Logger *slog.Logger
}

// WithDefaults returns c with the default in each field that is zero.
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
	// slowLink is the least speed of a healthy connection to a peer, in bytes per second.
	slowLink = 8 << 20
	// looksPerPatience is how often in Patience the breaker checks the peer. So it notices silence
	// at most a quarter of Patience late.
	looksPerPatience = 4
	// hangPatience is how many times longer a peer may answer no call while it shows that it is
	// alive: its disk may be busy for seconds, or hang for ever.
	hangPatience = 10
	// maxBehind is how many unanswered calls make a peer count as behind. The coordinator then leaves the peer
	// out of a put, or refuses the put if its levels need the peer. It is half of what the transport accepts.
	maxBehind = 2048
)

// A Breaker stops calls to a peer that has gone silent, as each of them would wait for its whole
// budget. It also bounds the memory of unanswered calls. There is one per peer, which stays when
// the peer's address changes. It is safe for concurrent use, has no goroutine and needs no closing.
//
// It judges by silence, not by how long a call takes: a busy peer answers late, but is alive.
//
//   - closed: every call is made. The breaker opens when the peer was silent for Patience while
//     calls wait.
//   - open: calls fail at once, for Pause.
//   - half-open: one call at a time is made. Any answer closes the breaker, also a refusal or a
//     late answer.
//
// A peer whose disk hangs still shows that it is alive, and may answer reads from memory. So there
// is a lane for reads and one for writes, and a lane opens after hangPatience even if the peer is
// alive.
//
// Example, with the defaults: n2 is stopped while five writes to it wait.
//
//	0 s      nothing comes from n2 any more
//	1 s      the lane for writes opens: further writes fail at once and go to fallbacks
//	2 s      one write is let through
//	3 s      it was not answered: another pause, and the next try a second later
//
// When n2 runs again and answers any of these calls, the lane closes.
type Breaker struct {
	cfg    BreakerConfig
	closed atomic.Bool
	behind atomic.Bool // half of the allowed calls or bytes are unanswered

	opened, failedFast, full atomic.Uint64

	mu           sync.Mutex
	quiet        func() time.Duration // returns how long the peer has been silent
	silentChecks int                  // checks in a row that found the peer silent
	lanes        [lanes]lane
	armed        bool  // a timer will call check
	calls        int   // unanswered calls
	bytes        int64 // of their requests

	loggedClosed atomic.Bool // whether the last log entry said that the breaker is closed
}

// The lanes of a Breaker.
const (
	reads = iota
	writes
	lanes
)

// lane has the state of the reads, or of the writes. Time is counted in checks, not by the clock:
// if this process does not run for a while, it makes no checks either, and the peer is not blamed.
type lane struct {
	unanswered   int  // calls since the last answer
	heard        bool // since the last check an answer came, or there was a time without calls
	silentChecks int  // checks in a row that found heard unset
	open         bool
	trying       bool      // a call is trying the peer although the lane is open
	next         time.Time // when the next such call may be made
}

// BreakerStats counts what a breaker has done since NewBreaker, and has its present state.
type BreakerStats struct {
	State      string // "closed", "half-open" or "open"
	Opened     uint64 // changes from closed to open
	FailedFast uint64 // calls that were not made, as the breaker was not closed
	Full       uint64 // calls refused for MaxBytes
	Calls      int    // unanswered now
	Bytes      int64  // of their requests
}

// NewBreaker returns the breaker of one peer.
func NewBreaker(cfg BreakerConfig) *Breaker {
	b := &Breaker{cfg: cfg.WithDefaults()}
	b.closed.Store(true)
	b.loggedClosed.Store(true)
	return b
}

// setQuiet sets the function that returns how long the peer has been silent.
func (b *Breaker) setQuiet(quiet func() time.Duration) {
	b.mu.Lock()
	b.quiet = quiet
	b.mu.Unlock()
}

// State returns "closed", "half-open" or "open".
func (b *Breaker) State() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	state := "closed"
	for i := range b.lanes {
		// The worse lane decides.
		switch l := &b.lanes[i]; {
		case !l.open:
		case !l.trying && time.Now().Before(l.next):
			return "open"
		default:
			state = "half-open"
		}
	}
	return state
}

// usable reports whether both a read and a write would be let through now.
func (b *Breaker) usable() bool {
	if b.closed.Load() {
		return true
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.lanes[reads].admits() && b.lanes[writes].admits()
}

// Stats returns the counters. They are read one by one.
func (b *Breaker) Stats() BreakerStats {
	s := BreakerStats{State: b.State(), Opened: b.opened.Load(), FailedFast: b.failedFast.Load(), Full: b.full.Load()}
	b.mu.Lock()
	s.Calls, s.Bytes = b.calls, b.bytes
	b.mu.Unlock()
	return s
}

// flight is one call under way.
type flight struct {
	breaker *Breaker
	lane    int
	size    int64
	trial   bool // the call tries a silent peer
	patient bool // the peer itself waits for other nodes before it answers
}

var (
	errOpen = errors.New("the node has not responded recently (circuit breaker open)")
	errFull = errors.New("too many request bytes are waiting for a response")
)

// registerCall registers a call with a request of so many bytes, or returns why it must not be made. After
// a nil error flight.finish must be called once. patient says that the peer itself waits for other nodes
// before it answers, so its silence proves nothing.
func (b *Breaker) registerCall(kind, size int, patient bool) (flight, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	// A single request may have any size.
	if b.bytes > 0 && b.bytes+int64(size) > b.cfg.MaxBytes {
		b.full.Add(1)
		return flight{}, fmt.Errorf("%w: %d", errFull, b.bytes)
	}
	l := &b.lanes[kind]
	f := flight{breaker: b, lane: kind, size: int64(size), trial: l.open, patient: patient}
	if l.open {
		if !l.admits() {
			b.failedFast.Add(1)
			return flight{}, errOpen
		}
		// The trial has its whole Patience, whatever the checks before it have found.
		l.trying, l.heard = true, true
	}
	// A forwarded put waits for other nodes. If it counted, a peer would be blamed for their
	// silence.
	if !patient {
		l.heard = l.heard || l.unanswered == 0 && b.armed // the time before this call is no silence
		l.unanswered++
	}
	b.countLocked(1, f.size)
	// There is a timer only while calls are under way: an idle breaker costs nothing.
	if !b.armed {
		b.armed = true
		time.AfterFunc(b.cfg.Patience/looksPerPatience, b.check)
	}
	return f, nil
}

// countLocked counts unanswered calls and their bytes.
func (b *Breaker) countLocked(calls int, bytes int64) {
	b.calls += calls
	b.bytes += bytes
	if behind := b.calls >= maxBehind || b.bytes > b.cfg.MaxBytes/2; behind != b.behind.Load() {
		b.behind.Store(behind)
	}
}

// admits reports whether a call may be made.
func (l *lane) admits() bool { return !l.open || !l.trying && !time.Now().Before(l.next) }

// check counts the checks in which the peer was silent, and opens lanes. A timer calls it as long as
// calls are under way.
func (b *Breaker) check() {
	interval := b.cfg.Patience / looksPerPatience
	b.mu.Lock()
	// quiet takes locks of the transport, so it is called without this one.
	quiet := b.quiet
	b.mu.Unlock()
	alive := quiet() < interval
	b.mu.Lock()
	// Requests on their way need time, even on a healthy connection.
	patience := looksPerPatience + int(time.Duration(b.bytes)*(time.Second/slowLink)/interval)
	if b.silentChecks++; alive {
		b.silentChecks = 0
	}
	for i := range b.lanes {
		l := &b.lanes[i]
		// Silence counts only while calls of this kind wait for an answer.
		if l.silentChecks++; l.heard || b.calls == 0 || l.unanswered == 0 && !l.trying {
			l.silentChecks, l.heard = 0, false
		}
		// Either nothing at all comes from the peer, or it shows that it is alive but has not
		// answered this kind of call for much longer: then its disk hangs.
		silent := l.silentChecks >= patience && b.silentChecks >= looksPerPatience ||
			l.silentChecks >= hangPatience*patience
		// An open lane stays open after a silent trial. A closed one opens only when several calls
		// wait: a single one may just be slow.
		if silent && (l.trying || !l.open && l.unanswered >= b.cfg.Failures) {
			b.openLocked(l)
		}
	}
	if b.armed = b.calls > 0; b.armed {
		time.AfterFunc(interval, b.check)
	}
	b.mu.Unlock()
	b.logChange()
}

// openLocked opens a lane, or keeps it open for another Pause after a failed trial.
func (b *Breaker) openLocked(l *lane) {
	if !l.open {
		b.opened.Add(1)
	}
	l.open, l.trying, l.next = true, false, time.Now().Add(b.cfg.Pause)
	b.closed.Store(false)
}

// finish records the end of a call. err is the transport's error, nil for any answer.
func (f flight) finish(err error) {
	b := f.breaker
	b.mu.Lock()
	b.countLocked(-1, -f.size)
	l := &b.lanes[f.lane]
	switch {
	case err == nil:
		l.unanswered, l.heard = 0, true
		// Any answer will do, also a late one of a call that was made before the lane opened.
		if l.open {
			l.open, l.trying = false, false
			b.closed.Store(!b.lanes[reads].open && !b.lanes[writes].open)
		}
	case errors.Is(err, transport.ErrTimeout):
		// The call may have had a very short budget, so a timeout proves nothing by itself. It stays
		// counted as unanswered, and check decides.
	default:
		// The transport has failed the call at once, for example as the peer is starting. That costs its
		// callers nothing. If it counted as silence, nodes that start together would begin with open
		// breakers to each other.
		if !f.patient {
			l.unanswered = max(0, l.unanswered-1)
		}
	}
	if f.trial && err != nil {
		l.trying = false
	}
	b.mu.Unlock()
	b.logChange()
}

// logChange logs that the breaker has opened or closed. Half-open still counts as open.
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
