package transport

import (
	"context"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"cartwheel/internal/base/concurrent"
)

// A node that has lost its own network finds every peer unreachable, which says nothing about those
// peers. The first data from any peer ends such an isolation. The Transport then connects to the
// other peers at once, and reports for a limited time that it is reconnecting.

const (
	// reconnectHeartbeats is that time. It lets a connection that is stuck in TCP's retransmission
	// backoff either recover, or miss its heartbeats and be replaced.
	reconnectHeartbeats = maxMissedHeartbeats + 2

	// minIgnoringPeers is how many peers must have ignored calls before a short silence counts as an
	// isolation. Two peers may simply have failed together.
	minIgnoringPeers = 3
)

// isolations records the ends of this node's isolations. It is safe for concurrent use.
type isolations struct {
	reconnectUntil atomic.Int64 // as a time.Duration since the start of the Transport

	mu      sync.Mutex
	nextEnd context.Context // nil until a dial needs it
	cancel  context.CancelFunc
}

// untilNextEnd returns a context that is cancelled when the next isolation ends.
func (s *isolations) untilNextEnd() context.Context {
	s.mu.Lock()
	defer s.mu.Unlock()

	if s.nextEnd == nil {
		s.nextEnd, s.cancel = context.WithCancel(context.Background())
	}
	return s.nextEnd
}

func (s *isolations) recordEnd(reconnectUntil time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()

	s.reconnectUntil.Store(int64(reconnectUntil))
	if s.nextEnd != nil {
		s.cancel()
		s.nextEnd = nil
	}
}

// IsReconnecting reports whether an isolation of this node has ended so recently that calls to a
// healthy peer may still fail. It is true before the response that ends the isolation is delivered.
func (t *Transport) IsReconnecting() bool {
	return time.Since(t.clock.start) < time.Duration(t.isolations.reconnectUntil.Load())
}

// IsUnreachable reports whether calls to addr currently fail without being sent.
func (t *Transport) IsUnreachable(addr string) bool {
	t.mu.RLock()
	p := t.mu.peers[addr]
	t.mu.RUnlock()
	if p == nil {
		return false
	}

	p.mu.Lock()
	defer p.mu.Unlock()
	return p.mu.cur == nil
}

// endsIsolation reports whether data that arrives now, on a connection with the given factor for
// idle heartbeats, follows a silence that idle peers cannot explain.
func (t *Transport) endsIsolation(now time.Duration, idleTicks int) bool {
	lastArrival := time.Duration(t.arrivals.last.Load())
	silentHeartbeats := time.Duration(minSilentHeartbeats + idleTicks - 1)

	switch silence := now - lastArrival; {
	case silence < t.cfg.Heartbeat:
		return false
	case silence >= silentHeartbeats*t.cfg.Heartbeat:
		return true
	}
	return t.countIgnoringPeers(lastArrival, now) >= minIgnoringPeers
}

// countIgnoringPeers counts the peers that were called after the last arrival, and should have shown
// some activity by now.
func (t *Transport) countIgnoringPeers(lastArrival, now time.Duration) (count int) {
	t.mu.RLock()
	defer t.mu.RUnlock()

	for _, p := range t.mu.peers {
		calledAt := time.Duration(p.firstCallInSilence.Load())
		roundTrip, _ := p.roundTrip.get()

		if calledAt > lastArrival && now-calledAt >= roundTrip+2*activityInterval {
			count++
		}
	}
	return count
}

// noteCall records that a request is being sent, to which a healthy peer reacts promptly.
func (p *peer) noteCall(now time.Time) {
	lastArrival := p.t.arrivals.last.Load()
	if p.firstCallInSilence.Load() <= lastArrival {
		uptime := now.Sub(p.t.clock.start)
		p.firstCallInSilence.Store(int64(uptime))
	}
}

// reconnect ends the dials and the backoffs that have begun during an isolation.
func (t *Transport) reconnect(now time.Duration) {
	timeForHandshakes := handshakeRoundTrips * t.LongestRoundTrip()
	t.isolations.recordEnd(now + reconnectHeartbeats*t.cfg.Heartbeat + timeForHandshakes)

	t.mu.RLock()
	defer t.mu.RUnlock()
	for _, p := range t.mu.peers {
		p.reconnect()
	}
}

// reconnect ends the peer's backoff. It also replaces a connection with stretched idle heartbeats,
// which can survive an isolation for so long that TCP's next retransmission is many seconds away.
func (p *peer) reconnect() {
	p.mu.Lock()
	c := p.mu.cur
	mayBeStuck := c != nil && c.heartbeat.idleTicks > 1
	p.mu.Unlock()

	if mayBeStuck {
		p.renewConn(c)
	}
	concurrent.Wake(p.retryNow)
}

// dialTCP opens a connection, and returns how long the successful attempt took. It starts again when
// an isolation ends, because the kernel would repeat a lost SYN only after a second or more.
func (t *Transport) dialTCP(ctx context.Context, addr string) (net.Conn, time.Duration, error) {
	for {
		attempt, cancel := context.WithCancel(ctx)
		stopWatching := context.AfterFunc(t.isolations.untilNextEnd(), cancel)

		start := time.Now()
		nc, err := t.cfg.Network.Dial(attempt, addr)
		hasIsolationEnded := !stopWatching()
		cancel()

		if err == nil || ctx.Err() != nil || !hasIsolationEnded {
			return nc, time.Since(start), err
		}
	}
}
