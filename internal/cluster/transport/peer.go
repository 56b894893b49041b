package transport

import (
	"context"
	"errors"
	"fmt"
	"hash/fnv"
	"math/rand/v2"
	"sync"
	"time"
)

// peer is an address that this node calls. It makes connections to it, one after the other, as long
// as there are calls.
//
//	cur              calls
//	connecting       wait for the connection: the first one, or the one after a healthy one
//	up               are sent
//	nil              fail at once with err, while run goes on trying
type peer struct {
	t      *Transport
	addr   string
	kick   chan struct{} // has a token when another attempt is worth while now
	jitter *rand.Rand    // used by run only

	mu struct {
		sync.Mutex
		cur     *outgoing   // gets the calls; nil while the peer is unreachable
		err     error       // why cur is nil
		renewed []*outgoing // earlier connections that may still have calls
		lastUse time.Time
		stopped error // if not nil, run is ending, and calls fail with this error
	}
}

func (t *Transport) newPeer(addr string) *peer {
	h := fnv.New64a()
	h.Write([]byte(addr))
	p := &peer{t: t, addr: addr, kick: make(chan struct{}, 1), jitter: rand.New(rand.NewPCG(t.seed, h.Sum64()))}
	p.mu.cur = p.newOutgoing()
	p.mu.lastUse = time.Now()
	return p
}

// These make Transport.Call look the address up again. Nothing was sent.
var (
	errForgotten = errors.New("the connection to the peer was closed because it was idle")
	errReplaced  = errors.New("connection was replaced")
)

// call makes a call, or returns at once why it cannot.
func (p *peer) call(req Request, done func(Response, error)) error {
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
	return c.call(req, now, done)
}

// run connects, again and again, until the address is no longer used or the Transport closes.
//
// What happens, with the defaults of Config:
//
//	an attempt fails                  calls fail at once; the next attempt comes after 50 ms to 5 s
//	a connection lives 5 s and ends   the next attempt comes at once, and new calls wait for it
//	a connection ends sooner          counts as a failed attempt
//	no call for 5 minutes             the address is forgotten
func (p *peer) run() {
	defer p.stop()
	failures := 0
	for {
		c := p.nextConn(failures)
		err := p.connect(c)
		if err != nil {
			failures++
			p.setUnreachable(c, err, failures)
		} else {
			if failures > 0 {
				p.t.log.Info("peer is reachable again", "peer", p.addr)
			}
			since := time.Now()
			p.wait(c.gone, 0, c.idle)
			if p.ended() {
				return
			}
			// A connection that ends soon after its begin counts as a failure. Otherwise two nodes that
			// cannot work together would connect as fast as they can.
			if lived := time.Since(since); lived >= p.t.cfg.BackoffMax || p.replaced(c) {
				failures = 0
			} else {
				failures++
				p.setUnreachable(c, nil, failures)
			}
		}
		if failures > 0 {
			p.wait(nil, p.backoff(failures), func() bool { return true })
		}
		if p.ended() {
			return
		}
	}
}

// nextConn returns the connection to attempt next. After a success new calls wait for it. After a
// failure they fail at once.
func (p *peer) nextConn(failures int) *outgoing {
	p.mu.Lock()
	c := p.mu.cur
	// The connection of a new peer is there already, with calls that wait for it. So is the one
	// that retire has made.
	if c == nil || c.begun {
		c = p.newOutgoing()
		// Calls may wait for this attempt, as the last connection was a good one.
		if failures == 0 {
			p.mu.cur = c
		}
	}
	c.begun = true
	p.mu.Unlock()
	p.t.wg.Go(c.watch)
	return c
}

// connect dials and shakes hands, and starts c's goroutines.
func (p *peer) connect(c *outgoing) error {
	for {
		p.t.count.dials.Add(1)
		hs, err := p.handshake()
		if err != nil {
			p.t.count.dialFailures.Add(1)
			c.kill(err)
			return err
		}
		p.mu.Lock()
		if hs.own.cluster != *p.t.cluster.Load() {
			// SetCluster was called since the handshake. If it is called later, it finds c in p.
			p.mu.Unlock()
			p.t.untrack(hs.conn)
			continue
		}
		failed, ok := c.attach(hs)
		if ok {
			p.mu.cur, p.mu.err = c, nil
		}
		p.mu.Unlock()
		if !ok {
			p.t.untrack(hs.conn)
			return unreachable(p.addr, c.err)
		}
		p.t.wg.Go(func() {
			p.t.count.outgoing.Add(1)
			defer p.t.count.outgoing.Add(-1)
			c.readLoop(c.handleFrame)
		})
		p.t.wg.Go(c.writeLoop)
		// Outcomes are told without any lock, as they may make the next call.
		for _, tell := range failed {
			tell()
		}
		return nil
	}
}

// handshake connects and exchanges hellos within the dial timeout.
func (p *peer) handshake() (handshake, error) {
	t := p.t
	ctx, cancel := context.WithTimeout(t.ctx, t.cfg.DialTimeout)
	defer cancel()
	s := t.newSession(p.addr)
	nc, err := s.dial(ctx)
	if err != nil {
		return handshake{}, unreachable(p.addr, s.explain(err))
	}
	if !t.track(nc) {
		return handshake{}, ErrClosed
	}
	own := t.hello()
	other, err := shakeHands(ctx, nc, own)
	if mode, _ := other.mode(); mode == Require {
		err = s.report(tlsDemanded())
	} else if err == nil {
		err = s.vouchesFor(other)
	}
	if err != nil {
		t.untrack(nc)
		return handshake{}, unreachable(p.addr, s.explain(fmt.Errorf("handshake: %w", err)))
	}
	who, err := agree(own, other, p.addr)
	if err != nil {
		t.reportDuplicate(err, other.addr)
		t.untrack(nc)
		return handshake{}, err
	}
	if who.Member {
		t.cfg.Heard(who, other.position)
	}
	return handshake{conn: nc, own: own, other: other, peer: who, session: s}, nil
}

// setUnreachable makes calls fail at once until the next success. A nil err means that c was
// connected and ended for its own reason.
func (p *peer) setUnreachable(c *outgoing, err error, failures int) {
	if err == nil {
		err = unreachable(p.addr, c.err)
	}
	p.mu.Lock()
	p.mu.cur, p.mu.err = nil, err
	p.mu.Unlock()
	// Only the first failure in a row is logged.
	if failures == 1 && p.t.ctx.Err() == nil {
		p.t.log.Info("peer is unreachable", "peer", p.addr, "err", err)
	}
}

// replaced reports whether calls go to another connection than c already.
func (p *peer) replaced(c *outgoing) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.mu.cur != c
}

// wait returns when event is closed, the pause (0: endless) is over, there is a token in kick, or
// the Transport closes. It also returns when the address was unused for so long that it is
// forgotten; forgettable says whether it may be.
func (p *peer) wait(event <-chan struct{}, pause time.Duration, forgettable func() bool) {
	var over <-chan time.Time
	if pause > 0 {
		timer := time.NewTimer(pause)
		defer timer.Stop()
		over = timer.C
	}
	kick := p.kick
	if event != nil {
		kick = nil // there is a connection, so no attempt is needed
	}
	unused := time.NewTimer(max(p.unusedIn(), 0))
	defer unused.Stop()
	for {
		select {
		case <-event:
			return
		case <-over:
			return
		case <-kick:
			return
		case <-p.t.ctx.Done():
			return
		case <-unused.C:
			left := p.unusedIn()
			if left <= 0 && forgettable() && p.t.forget(p) {
				return
			}
			// A call is under way, or has come meanwhile. Look again later.
			unused.Reset(max(left, p.t.cfg.IdleTimeout/8))
		}
	}
}

// unusedIn returns how long it takes until the address counts as unused.
func (p *peer) unusedIn() time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.t.cfg.IdleTimeout - time.Since(p.mu.lastUse)
}

// ended reports whether run has nothing left to do.
func (p *peer) ended() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.mu.stopped != nil || p.t.ctx.Err() != nil
}

// stop gives every call its outcome when run ends.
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
	// watch sees this and fails the calls.
	c.kill(ErrClosed)
	if !c.begun {
		c.failCalls() // its watch was never started
	}
}

// retire sends further calls to a new connection if the present one was made
// under another cluster.
func (p *peer) retire(cluster string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if c := p.mu.cur; c != nil && p.mu.stopped == nil && c.own.cluster != cluster && c.retire() {
		p.mu.cur = p.newOutgoing()
	}
}

// backoff returns the pause after so many failures in a row.
func (p *peer) backoff(failures int) time.Duration {
	d := p.t.cfg.BackoffMin
	for i := 1; i < failures && d < p.t.cfg.BackoffMax; i++ {
		d *= 2
	}
	d = min(d, p.t.cfg.BackoffMax)
	return d - time.Duration(p.jitter.Int64N(int64(d)/2+1))
}

// unreachable wraps the cause of a failed connection in ErrUnreachable, unless the cause is one of
// the more precise errors.
func unreachable(addr string, err error) error {
	for _, known := range []error{ErrClosed, ErrSelf, ErrDuplicateNode, ErrVersion, ErrUnreachable} {
		if errors.Is(err, known) {
			return err
		}
	}
	return fmt.Errorf("%w: %s: %w", ErrUnreachable, addr, err)
}
