package transport

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"cartwheel/internal/base/timeutil"
)

// peer manages the connection to one address that this node calls, and reconnects for as long as
// the address is in use. What happens to a call depends on mu.cur:
//
//	connecting   the call waits; only for the first attempt, or the first after a healthy connection
//	up           the call is sent
//	nil          the call fails immediately with mu.err, while run keeps trying to connect
type peer struct {
	t        *Transport
	addr     string
	retryNow chan struct{} // interrupts the backoff
	contact  contact

	largeResponseBytes atomic.Int64 // see Transport.LargeResponseBytes
	largeResponseAt    atomic.Int64 // when that count last grew, by the pause clock
	firstCallInSilence atomic.Int64 // the uptime at the first call since data arrived from any peer
	roundTrip          roundTripEstimate

	mu struct {
		sync.Mutex
		cur        *outgoing     // the connection for new calls; nil while the peer is unreachable
		err        error         // why cur is nil
		draining   []*outgoing   // replaced connections that may still have calls in flight
		renewalDue time.Duration // by the Transport's clock; 0 unless a healthy connection is being replaced
		lastUse    time.Time
		stopped    error // if not nil, run is exiting, and calls fail with this error
	}
}

func (t *Transport) newPeer(addr string) *peer {
	p := &peer{t: t, addr: addr, retryNow: make(chan struct{}, 1)}
	p.mu.cur = p.newOutgoing()
	p.mu.lastUse = time.Now()
	return p
}

// After these errors, Transport.Call looks up the peer again and retries. Nothing was sent.
var (
	errIdlePeer = errors.New("the connection to the peer was closed because it was idle")
	errReplaced = errors.New("connection was replaced")
)

// startCall passes the request to the current connection, and marks the peer as in use. It fails if
// the peer is unreachable or stopped. It also rejects a barrier while a replaced connection has
// calls in flight. If it returns an error, done is not called.
func (p *peer) startCall(req Request, done func(Response, error)) error {
	now := time.Now()
	p.mu.Lock()
	c, err := p.mu.cur, p.mu.err
	// A barrier would close the earlier connections, and fail their calls.
	if req.Kind != 0 && req.Kind == p.t.cfg.Barrier && len(p.drainingLocked()) > 0 {
		c, err = nil, fmt.Errorf("%w: an earlier connection to %s still has requests in flight", ErrBusy, p.addr)
	}
	if p.mu.stopped != nil {
		c, err = nil, p.mu.stopped
	}
	p.mu.lastUse = now
	p.mu.Unlock()
	if c == nil {
		return err
	}
	return c.startCall(req, now, done)
}

// run keeps the peer connected until the address is idle or the Transport closes. With the default
// Config, it behaves as follows:
//
//	an attempt fails                 calls fail immediately; the next attempt follows after 50 ms to 5 s
//	a connection closes after 5 s    the next attempt follows immediately, and new calls wait for it
//	a connection closes sooner       this counts as a failed attempt
//	this node's isolation has ended  attempts follow each other after 50 ms; see isolation.go
//	there is no call for 5 minutes   the peer is removed
func (p *peer) run() {
	defer p.stop()
	failures := 0
	// Three quarters of a delay, plus or minus a third, is between half of the delay and the whole delay.
	delays := timeutil.NewBackoff(backoffMin*3/4, p.t.cfg.BackoffMax*3/4, 1.0/3)
	for {
		c := p.nextConn(failures)
		err := p.connect(c)
		if err != nil {
			failures++
			p.contact.wasLost = true
			p.setUnreachable(c, err, failures)
		} else {
			if failures > 0 {
				p.t.log.Info("peer is reachable again", "peer", p.addr)
			}
			since := time.Now()
			p.waitForEvent(c.stoppedAccepting, 0, c.isIdle)
			if p.isStopped() {
				return
			}
			p.contact.wasLost = c.hasMissedHeartbeats()
			// A short-lived connection counts as a failure. Otherwise two incompatible nodes would
			// reconnect in a tight loop.
			if lived := time.Since(since); lived >= p.t.cfg.BackoffMax || p.isReplaced(c) {
				failures = 0
				delays.Reset()
			} else {
				failures++
				p.setUnreachable(c, nil, failures)
			}
		}
		if p.t.IsReconnecting() {
			delays.Reset()
		}
		if failures > 0 {
			p.waitForEvent(nil, delays.NextBackOff(), func() bool { return true })
		}
		if p.isStopped() {
			return
		}
	}
}

// nextConn returns the connection for the next attempt, and starts its monitorLoop. New calls wait
// for this attempt only if failures is 0.
func (p *peer) nextConn(failures int) *outgoing {
	p.mu.Lock()
	c := p.mu.cur
	// A new peer already has an unstarted connection, for which calls may be waiting. So does a
	// peer whose connection was retired.
	if c == nil || c.started {
		c = p.newOutgoing()
		// The previous connection was healthy, so calls may wait for this attempt.
		if failures == 0 {
			p.mu.cur = c
		}
	}
	c.started = true
	p.mu.Unlock()
	p.t.wg.Go(c.monitorLoop)
	return c
}

// connect dials the peer and performs the handshake. It then makes c the current connection, sends
// the waiting calls, and starts c's reader and writer. If the attempt fails, connect kills c.
func (p *peer) connect(c *outgoing) error {
	for {
		p.t.count.dials.Add(1)
		hs, err := p.dialAndHandshake()
		if err != nil {
			p.t.count.dialFailures.Add(1)
			c.kill(err)
			return err
		}
		p.mu.Lock()
		if hs.own.cluster != *p.t.cluster.Load() {
			// SetCluster was called during the handshake, so start again. A later SetCluster finds
			// c in p.
			p.mu.Unlock()
			p.t.closeConn(hs.conn)
			continue
		}
		failed, ok := c.attachConn(hs)
		if ok {
			p.mu.cur, p.mu.err = c, nil
			p.mu.renewalDue = 0
		}
		p.mu.Unlock()
		if !ok {
			p.t.closeConn(hs.conn)
			return wrapUnreachable(p.addr, c.err)
		}
		p.t.wg.Go(func() {
			p.t.count.outgoing.Add(1)
			defer p.t.count.outgoing.Add(-1)
			c.readLoop(c.handleFrame)
		})
		p.t.wg.Go(c.writeLoop)
		p.noteContact(hs)
		// Callbacks run without any lock held, because they may start new calls.
		for _, callback := range failed {
			callback()
		}
		return nil
	}
}

// dialAndHandshake connects to the peer and exchanges hellos with it, each within the dial timeout. It
// reports a member's position to Config.OnPosition, and logs another process with this node's UUID.
func (p *peer) dialAndHandshake() (handshake, error) {
	t := p.t
	s := t.newSession(p.addr)
	s.onConnect = p.roundTrip.guess
	nc, err := s.dial(t.cfg.DialTimeout)
	if err != nil {
		return handshake{}, wrapUnreachable(p.addr, s.wrapNotPeer(err))
	}
	if !t.trackConn(nc) {
		return handshake{}, ErrClosed
	}

	ctx, cancel := context.WithTimeout(t.ctx, t.cfg.DialTimeout)
	defer cancel()
	own := t.newHello()
	sentAt := time.Now()
	other, err := exchangeHellos(ctx, nc, own)
	if mode, _ := other.tlsMode(); mode == Require {
		err = s.reportRefusal(tlsRequiredByPeer())
	} else if err == nil {
		err = s.checkHelloIdentity(other)
	}
	if err != nil {
		t.closeConn(nc)
		return handshake{}, wrapUnreachable(p.addr, s.wrapNotPeer(fmt.Errorf("handshake: %w", err)))
	}
	p.roundTrip.add(time.Since(sentAt), time.Now())

	remote, err := negotiatePeer(own, other, p.addr)
	if err != nil {
		t.reportDuplicate(err, other.addr)
		t.closeConn(nc)
		return handshake{}, err
	}
	if remote.Member {
		t.cfg.OnPosition(remote, other.position)
	}
	return handshake{conn: nc, own: own, other: other, peer: remote, session: s}, nil
}

// setUnreachable makes new calls fail immediately with err until a connection succeeds. If err is
// nil, c was connected, and its own error is used. failures counts the consecutive failures, of
// which only the first is logged.
func (p *peer) setUnreachable(c *outgoing, err error, failures int) {
	if err == nil {
		err = wrapUnreachable(p.addr, c.err)
	}
	p.mu.Lock()
	p.mu.cur, p.mu.err = nil, err
	p.mu.Unlock()
	// Only the first failure in a row is logged.
	if failures == 1 && p.t.ctx.Err() == nil {
		p.t.log.Info("peer is unreachable", "peer", p.addr, "err", err)
	}
}

// isReplaced reports whether c is no longer the connection for new calls.
func (p *peer) isReplaced(c *outgoing) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.mu.cur != c
}

// waitForEvent blocks until event is closed, the pause is over, or the Transport closes. A pause of
// 0 never expires. If event is nil, Transport.Wake also ends the wait.
//
// If the peer is idle for Config.IdleTimeout and mayRemove returns true, waitForEvent removes the
// peer from the Transport and returns.
func (p *peer) waitForEvent(event <-chan struct{}, pause time.Duration, mayRemove func() bool) {
	var timeout <-chan time.Time
	if pause > 0 {
		timer := time.NewTimer(pause)
		defer timer.Stop()
		timeout = timer.C
	}
	retryNow := p.retryNow
	if event != nil {
		retryNow = nil // There is a connection, so there is nothing to retry.
	}
	idleTimer := time.NewTimer(max(p.timeUntilIdle(), 0))
	defer idleTimer.Stop()
	for {
		select {
		case <-event:
			return
		case <-timeout:
			return
		case <-retryNow:
			return
		case <-p.t.ctx.Done():
			return
		case <-idleTimer.C:
			left := p.timeUntilIdle()
			if left <= 0 && mayRemove() && p.t.removeIdlePeer(p) {
				return
			}
			// A call is in flight or has started in the meantime, so check again later.
			idleTimer.Reset(max(left, p.t.cfg.IdleTimeout/8))
		}
	}
}

// timeUntilIdle returns the time until the peer has been unused for Config.IdleTimeout.
func (p *peer) timeUntilIdle() time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.t.cfg.IdleTimeout - time.Since(p.mu.lastUse)
}

// isStopped reports whether the peer was removed or the Transport has closed.
func (p *peer) isStopped() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.mu.stopped != nil || p.t.ctx.Err() != nil
}

// stop rejects new calls and fails the pending ones. It is called when run exits.
func (p *peer) stop() {
	p.mu.Lock()
	if p.mu.stopped == nil {
		p.mu.stopped = ErrClosed
	}
	c := p.mu.cur
	p.mu.Unlock()
	if c == nil {
		return
	}
	// The connection's monitorLoop then fails the calls.
	c.kill(ErrClosed)
	if !c.started {
		c.failCalls() // Its monitorLoop was never started.
	}
}

// retireIfOtherCluster directs new calls to a new connection, if the current connection's handshake
// used another cluster than the given one.
func (p *peer) retireIfOtherCluster(cluster string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if c := p.mu.cur; c != nil && p.mu.stopped == nil && c.own.cluster != cluster && c.tryRetire() {
		p.mu.cur = p.newOutgoing()
	}
}

// wrapUnreachable wraps the cause of a failed connection in ErrUnreachable, unless the cause is
// already a more specific error of this package.
func wrapUnreachable(addr string, err error) error {
	for _, known := range []error{ErrClosed, ErrSelf, ErrDuplicateNode, ErrVersion, ErrUnreachable} {
		if errors.Is(err, known) {
			return err
		}
	}
	return fmt.Errorf("%w: %s: %w", ErrUnreachable, addr, err)
}
