package transport

import (
	"fmt"
	"sync"
	"sync/atomic"
	"time"
)

// Deadlines are checked at most once in sweepEvery, so that many calls with little time left cost
// one check for all, not one timer each.
const sweepEvery = 5 * time.Millisecond

// maxBudget is the longest budget that fits into a frame, 49 days.
const maxBudget = (1<<32 - 1) * time.Millisecond

// outgoing is a connection for this node's calls, from the attempt to connect to its end. Lock
// order: peer.mu, outgoing.mu, queue.mu.
type outgoing struct {
	*link
	owner *peer
	addr  string
	begun bool          // peer.run has begun to connect it; guarded by peer.mu
	gone  chan struct{} // closed when it takes no more calls
	sweep *time.Timer   // fires at mu.sweepAt

	mu struct {
		sync.Mutex
		state    outState
		err      error // why the connection ended
		stranger error // if not nil, the peer is of another cluster and gets open kinds only
		calls    map[uint64]*call
		lastID   uint64
		waiting  []*call // calls to send once the connection is up
		waitSize int64   // sum of their payloads
		sweepAt  time.Time
	}
}

// outState is how far a connection is in its life:
//
//	connecting ──> up ──> retired ──> ended
//	     │          │                   ▲
//	     └──────────┴───────────────────┘  the connection failed, or is not needed any more
//
// SetCluster and renew retire a connection. Then the next calls get a new one.
type outState int

const (
	connecting outState = iota // calls wait until it is up
	up
	retired // accepts no more calls; those under way go on
	ended
)

// call is one call without an outcome.
type call struct {
	id       uint64
	req      Request
	deadline time.Time
	done     func(Response, error)
	over     atomic.Bool // the call has its outcome
}

func (p *peer) newOutgoing() *outgoing {
	c := &outgoing{link: p.t.newLink(), owner: p, addr: p.addr, gone: make(chan struct{}), sweep: time.NewTimer(time.Hour)}
	c.sweep.Stop()
	c.mu.calls = make(map[uint64]*call)
	return c
}

// call makes a call, or returns at once why it cannot.
func (c *outgoing) call(req Request, now time.Time, done func(Response, error)) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case c.mu.state == retired:
		return errReplaced
	case c.mu.state == ended:
		return c.mu.err
	case len(c.mu.calls) >= c.t.cfg.MaxInFlight:
		return fmt.Errorf("%w: %d requests to %s are waiting for a response", ErrBusy, len(c.mu.calls), c.addr)
	}
	// Ids begin at 1; 0 is for heartbeats.
	c.mu.lastID++
	k := &call{id: c.mu.lastID, req: req, deadline: now.Add(req.Budget), done: done}
	if c.mu.state == connecting {
		size := int64(len(req.Payload))
		if c.mu.waitSize+size > c.t.cfg.MaxMessageBytes {
			return fmt.Errorf("%w: %d bytes are waiting for a connection to %s", ErrBusy, c.mu.waitSize, c.addr)
		}
		c.mu.waiting = append(c.mu.waiting, k)
		c.mu.waitSize += size
	} else if err := c.sendLocked(k, req.Budget); err != nil {
		return err
	}
	c.mu.calls[k.id] = k
	// One timer per connection, for the call with the nearest deadline.
	if c.mu.sweepAt.IsZero() || k.deadline.Before(c.mu.sweepAt) {
		c.mu.sweepAt = k.deadline
		c.sweep.Reset(req.Budget)
	}
	return nil
}

// sendLocked queues the request of k, which has the given time left.
func (c *outgoing) sendLocked(k *call, budget time.Duration) error {
	req := k.req
	k.req = Request{} // frees the payload early
	switch {
	case req.Node != "" && req.Node != c.peer.Node:
		return fmt.Errorf("%w: %s is %s, not %s", ErrWrongNode, c.addr, c.peer.Node, req.Node)
	case c.mu.stranger != nil && !c.t.cfg.Open(req.Kind):
		return c.mu.stranger
	case int64(len(req.Payload)) > c.message:
		return fmt.Errorf("%w: the message has %d bytes, but %s accepts at most %d", ErrTooLarge, len(req.Payload), c.addr, c.message)
	}
	if err := c.t.cfg.Withhold(req); err != nil {
		return fmt.Errorf("%w: %w", ErrBusy, err)
	}
	h := header{id: k.id, kind: uint8(req.Kind), ring: req.Ring, budget: milliseconds(budget)}
	if !c.send(h, req.Payload, c.t.cfg.MaxQueuedBytes, c.t.cfg.MaxMessageBytes, &k.over) {
		return fmt.Errorf("%w: the send queue for %s is full", ErrBusy, c.addr)
	}
	return nil
}

// milliseconds rounds up, so that a short rest of time does not become zero.
func milliseconds(d time.Duration) uint32 {
	ms := (min(d, maxBudget) + time.Millisecond - 1) / time.Millisecond
	return uint32(max(1, ms))
}

// attach gives c its connection after the handshake, and sends the waiting calls. It returns false
// if c has ended meanwhile. The caller holds peer.mu, and calls the returned functions after
// releasing it.
func (c *outgoing) attach(hs handshake) (failed []func(), ok bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.mu.state != connecting {
		return nil, false
	}
	c.setConn(hs)
	c.mu.state = up
	if !hs.peer.Member {
		c.mu.stranger = fmt.Errorf("%w: %s is in cluster %q, and this node is in cluster %q",
			ErrWrongCluster, c.addr, hs.peer.Cluster, hs.own.cluster)
	}
	now := time.Now()
	for _, k := range c.mu.waiting {
		if k.over.Load() {
			// The call has waited so long that its budget is over. It has its outcome already.
			continue
		}
		if err := c.sendLocked(k, k.deadline.Sub(now)); err != nil {
			delete(c.mu.calls, k.id)
			failed = append(failed, c.outcome(k, Response{}, err))
		}
	}
	c.mu.waiting, c.mu.waitSize = nil, 0
	return failed, true
}

// outcome ends a call that was removed from the map. The caller calls the returned function without
// any lock; it calls done.
func (c *outgoing) outcome(k *call, res Response, err error) func() {
	k.over.Store(true)
	return func() { c.t.finishCall(k.done, res, err) }
}

// watch sends heartbeats, notices silence and ends late calls, from the attempt to connect until c
// is dead and all calls have their outcome.
func (c *outgoing) watch() {
	tick := time.NewTicker(c.t.cfg.Heartbeat)
	defer tick.Stop()
	defer c.sweep.Stop()
	for {
		select {
		case <-c.dead:
			c.failCalls()
			return
		case <-c.t.ctx.Done():
			c.kill(ErrClosed)
		case <-c.sweep.C:
			c.expire(time.Now())
		case <-tick.C:
			c.mu.Lock()
			state := c.mu.state
			c.mu.Unlock()
			if state == up || state == retired {
				// A retired connection ends with its last call, whose budget bounds it.
				c.checkHeartbeat(false)
			}
			if state == up && c.session.review() {
				c.owner.renew(c)
			}
		}
	}
}

// expire ends the calls whose budget is over.
func (c *outgoing) expire(now time.Time) {
	var late []func()
	c.mu.Lock()
	var next time.Time
	for id, k := range c.mu.calls {
		if !k.deadline.After(now) {
			delete(c.mu.calls, id)
			late = append(late, c.outcome(k, Response{}, fmt.Errorf("%w: %s", ErrTimeout, c.addr)))
		} else if next.IsZero() || k.deadline.Before(next) {
			next = k.deadline
		}
	}
	c.mu.sweepAt = next
	// At least sweepEvery from now, so calls that end within 5 ms share one look.
	if !next.IsZero() {
		c.sweep.Reset(max(next.Sub(now), sweepEvery))
	}
	idle := c.mu.state == retired && len(c.mu.calls) == 0
	c.mu.Unlock()
	for _, tell := range late {
		tell()
	}
	if idle {
		c.kill(errRetired)
	}
}

// handleFrame handles a frame from the peer, on the reader's goroutine.
func (c *outgoing) handleFrame(h header, payload []byte) error {
	if !h.has(flagAnswer) {
		return malformed("received a request on a connection for responses")
	}
	if h.id == renewID {
		c.owner.renew(c)
		return nil
	}
	head, message, whole, err := c.parts.add(h, payload)
	if err != nil {
		return err
	}
	c.mu.Lock()
	// With a large answer the call stays in the map until the last part: it may still time out.
	k := c.mu.calls[h.id]
	if whole {
		delete(c.mu.calls, h.id)
	}
	idle := c.mu.state == retired && len(c.mu.calls) == 0
	c.mu.Unlock()
	switch {
	case k == nil:
		c.parts.refuse(h.id) // the call has timed out
	case whole:
		c.outcome(k, Response{Status: Status(head.kind), Ring: head.ring, Payload: message}, nil)()
	}
	if idle {
		c.kill(errRetired)
	}
	return nil
}

// retire makes c accept no more calls, if it is up. It returns whether it did.
func (c *outgoing) retire() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.mu.state != up {
		return false
	}
	c.mu.state = retired
	close(c.gone)
	if len(c.mu.calls) == 0 {
		c.kill(errRetired)
	}
	return true
}

// idle reports whether no call waits for an answer.
func (c *outgoing) idle() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.mu.calls) == 0
}

// failCalls ends a dead connection: its calls fail. It may be called again.
func (c *outgoing) failCalls() {
	var failed []func()
	c.mu.Lock()
	was := c.mu.state
	if was != ended {
		c.mu.state = ended
		c.mu.err = unreachable(c.addr, c.err)
		if c.t.ctx.Err() != nil {
			c.mu.err = ErrClosed // c.err may be a consequence of closing, such as a failed read
		}
	}
	// Their requests may have been carried out: the error says no more than that the peer is
	// unreachable.
	for id, k := range c.mu.calls {
		delete(c.mu.calls, id)
		failed = append(failed, c.outcome(k, Response{}, c.mu.err))
	}
	c.mu.waiting = nil
	c.mu.Unlock()
	if c.nc != nil {
		c.t.untrack(c.nc)
	}
	for _, tell := range failed {
		tell()
	}
	// A retired connection has closed gone before, and an ended one was here before.
	if was != retired && was != ended {
		close(c.gone)
	}
}
