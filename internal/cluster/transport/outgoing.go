package transport

import (
	"fmt"
	"sync"
	"sync/atomic"
	"time"
)

// minSweepInterval is the minimum time between two scans for expired calls. Calls that expire close
// together share one scan, and need no timers of their own.
const minSweepInterval = 5 * time.Millisecond

// maxTimeout is the longest timeout that fits into a frame, about 49 days.
const maxTimeout = (1<<32 - 1) * time.Millisecond

// outgoing is one connection for this node's calls, from the attempt to connect until it closes.
// The lock order is peer.mu, outgoing.mu, queue.mu.
type outgoing struct {
	*link
	owner            *peer
	addr             string
	started          bool          // peer.run has started to connect it; guarded by peer.mu
	stoppedAccepting chan struct{} // closed when the connection accepts no more calls
	sweep            *time.Timer   // fires at mu.sweepAt

	mu struct {
		sync.Mutex
		state           connState
		err             error // why the connection closed
		wrongClusterErr error // set if the peer is in another cluster, and gets only open kinds
		calls           map[uint64]*pendingCall
		lastID          uint64
		waiting         []*pendingCall // calls to send once the connection is up
		waitSize        int64          // total payload size of waiting
		sweepAt         time.Time
	}
}

// connState is the state of an outgoing connection. The states follow each other in the order
// below, and a connection that fails or is no longer needed goes directly to stateClosed.
//
// SetCluster and renewConn retire a connection, after which new calls use a new connection.
type connState int

const (
	stateConnecting connState = iota // calls wait for the connection
	stateUp
	stateRetired // accepts no new calls, but completes those in flight
	stateClosed
)

// pendingCall is a call that is waiting for its response.
type pendingCall struct {
	id       uint64
	req      Request
	deadline time.Time
	sentAt   time.Time // zero for a long poll or a large request, which do not show the distance
	done     func(Response, error)
	finished atomic.Bool // the call has succeeded or failed
}

func (p *peer) newOutgoing() *outgoing {
	c := &outgoing{link: p.t.newLink(), owner: p, addr: p.addr, stoppedAccepting: make(chan struct{}), sweep: time.NewTimer(time.Hour)}
	c.sweep.Stop()
	c.mu.calls = make(map[uint64]*pendingCall)
	return c
}

// startCall sends the request, or queues it until the connection is up, and schedules its timeout.
// It fails if the connection is retired or closed, a limit is reached, or sendLocked rejects the
// request. If it returns an error, done is not called.
func (c *outgoing) startCall(req Request, now time.Time, done func(Response, error)) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case c.mu.state == stateRetired:
		return errReplaced
	case c.mu.state == stateClosed:
		return c.mu.err
	case len(c.mu.calls) >= c.t.cfg.MaxInFlight:
		return fmt.Errorf("%w: %d requests to %s are waiting for a response", ErrBusy, len(c.mu.calls), c.addr)
	}
	// Ids start at 1, because heartbeats use 0.
	c.mu.lastID++
	k := &pendingCall{id: c.mu.lastID, req: req, deadline: now.Add(req.Timeout), done: done}
	if c.mu.state == stateConnecting {
		size := req.Size()
		if c.mu.waitSize+size > c.t.cfg.MaxMessageBytes {
			return fmt.Errorf("%w: %d bytes are waiting for a connection to %s", ErrBusy, c.mu.waitSize, c.addr)
		}
		c.mu.waiting = append(c.mu.waiting, k)
		c.mu.waitSize += size
	} else if err := c.sendLocked(k, req.Timeout); err != nil {
		return err
	}
	c.mu.calls[k.id] = k
	// The connection has one timer, which is set for the earliest deadline.
	if c.mu.sweepAt.IsZero() || k.deadline.Before(c.mu.sweepAt) {
		c.mu.sweepAt = k.deadline
		c.sweep.Reset(req.Timeout)
	}
	return nil
}

// sendLocked queues the request of k with the remaining timeout, and clears k.req. It fails if the
// peer is the wrong node or in the wrong cluster, the request is too large, Config.BeforeSend
// objects, or the queue is full. The caller holds c.mu.
func (c *outgoing) sendLocked(k *pendingCall, timeout time.Duration) error {
	req := k.req
	k.req = Request{} // Release the payload early.
	switch {
	case req.Node != "" && req.Node != c.peer.Node:
		return fmt.Errorf("%w: %s is %s, not %s", ErrWrongNode, c.addr, c.peer.Node, req.Node)
	case c.mu.wrongClusterErr != nil && !c.t.cfg.Open(req.Kind):
		return c.mu.wrongClusterErr
	case req.Size() > c.maxMessage:
		return fmt.Errorf("%w: the message has %d bytes, but %s accepts at most %d", ErrTooLarge, req.Size(), c.addr, c.maxMessage)
	}
	if err := c.t.cfg.BeforeSend(req); err != nil {
		return heldBackError{err}
	}
	if !c.t.cfg.LongPoll(req.Kind) {
		now := k.deadline.Add(-timeout)
		c.owner.noteCall(now)
		if req.Size() <= maxTimedBytes {
			k.sentAt = now
		}
	}
	h := header{id: k.id, kind: uint8(req.Kind), ring: req.Ring, timeoutMillis: timeoutToMillis(timeout)}
	if !c.enqueueMessage(h, req.Payload, req.Tail, c.t.cfg.MaxQueuedBytes, c.t.cfg.MaxMessageBytes, &k.finished) {
		return fmt.Errorf("%w: the send queue for %s is full", ErrBusy, c.addr)
	}
	return nil
}

// timeoutToMillis converts a timeout for the frame header. It rounds up, so that a short timeout
// does not become zero.
func timeoutToMillis(d time.Duration) uint32 {
	ms := (min(d, maxTimeout) + time.Millisecond - 1) / time.Millisecond
	return uint32(max(1, ms))
}

// attachConn gives c its connection after the handshake, and sends the waiting calls. It returns
// false if c has closed in the meantime. The caller holds peer.mu, and must run the callbacks of
// the failed calls after releasing it.
func (c *outgoing) attachConn(hs handshake) (failed []func(), ok bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.mu.state != stateConnecting {
		return nil, false
	}
	c.setConn(hs)
	c.mu.state = stateUp
	c.lastActivity.Store(int64(c.t.clock.now())) // The peer has responded to the handshake.
	if !hs.peer.Member {
		c.mu.wrongClusterErr = fmt.Errorf("%w: %s is in cluster %q, and this node is in cluster %q",
			ErrWrongCluster, c.addr, hs.peer.Cluster, hs.own.cluster)
	}
	now := time.Now()
	for _, k := range c.mu.waiting {
		if k.finished.Load() {
			// The call has already timed out.
			continue
		}
		if err := c.sendLocked(k, k.deadline.Sub(now)); err != nil {
			delete(c.mu.calls, k.id)
			failed = append(failed, c.completeCall(k, Response{}, err))
		}
	}
	c.mu.waiting, c.mu.waitSize = nil, 0
	return failed, true
}

// completeCall marks a call as finished after it was removed from c.mu.calls. It returns a function
// that runs the call's callback, and that must be called without any lock held.
func (c *outgoing) completeCall(k *pendingCall, res Response, err error) func() {
	k.finished.Store(true)
	return func() { c.t.finishCall(k.done, res, err) }
}

// monitorLoop sends heartbeats, detects an unresponsive peer, expires calls, and replaces the
// connection if the TLS settings have changed. It runs from the attempt to connect until the
// connection is dead or the Transport closes, and then closes the socket and fails the remaining
// calls.
func (c *outgoing) monitorLoop() {
	tick := time.NewTicker(c.t.cfg.Heartbeat)
	defer tick.Stop()
	defer c.sweep.Stop()
	var lastID uint64 // the id of the newest call at the last tick
	for {
		select {
		case <-c.dead:
			c.failCalls()
			return
		case <-c.t.ctx.Done():
			c.kill(ErrClosed)
		case <-c.sweep.C:
			c.expireCalls(time.Now())
		case <-tick.C:
			c.mu.Lock()
			state, calling := c.mu.state, len(c.mu.calls) > 0 || c.mu.lastID != lastID
			lastID = c.mu.lastID
			c.mu.Unlock()
			if state == stateUp || state == stateRetired {
				// A retired connection needs no time limit here, because it closes when its last
				// call completes or times out.
				c.checkHeartbeat(linkActivity{calling: calling}, false)
			}
			if state == stateUp && c.session.needsRenewal() {
				c.owner.renewConn(c)
			}
		}
	}
}

// expireCalls fails the calls whose deadline has passed, and sets the timer for the next deadline.
// It kills a retired connection that has no calls left.
func (c *outgoing) expireCalls(now time.Time) {
	var expired []func()
	c.mu.Lock()
	var next time.Time
	for id, k := range c.mu.calls {
		if !k.deadline.After(now) {
			delete(c.mu.calls, id)
			expired = append(expired, c.completeCall(k, Response{}, fmt.Errorf("%w: %s", ErrTimeout, c.addr)))
		} else if next.IsZero() || k.deadline.Before(next) {
			next = k.deadline
		}
	}
	c.mu.sweepAt = next
	// Wait at least minSweepInterval, so that calls with similar deadlines share one scan.
	if !next.IsZero() {
		c.sweep.Reset(max(next.Sub(now), minSweepInterval))
	}
	idle := c.mu.state == stateRetired && len(c.mu.calls) == 0
	c.mu.Unlock()
	for _, callback := range expired {
		callback()
	}
	if idle {
		c.kill(errRetired)
	}
}

// handleFrame reassembles responses from the peer's frames, and runs the callback of each completed
// call. It also replaces the connection at the peer's request, and kills a retired connection after
// its last call. It runs on the reader's goroutine. An error kills the connection.
func (c *outgoing) handleFrame(h header, payload []byte) error {
	if !h.hasFlag(flagResponse) {
		return malformedError("received a request on a connection for responses")
	}
	if h.id == renewID {
		c.owner.renewConn(c)
		return nil
	}
	if h.hasFlag(flagMore | flagPart) {
		c.owner.largeResponseBytes.Add(int64(len(payload)))
		c.owner.largeResponseAt.Store(int64(c.t.clock.now()))
	}
	head, message, whole, err := c.parts.addFrame(h, payload)
	if err != nil {
		return err
	}
	c.mu.Lock()
	// A call stays in the map until the last part of its response, because it can still time out.
	k := c.mu.calls[h.id]
	if whole {
		delete(c.mu.calls, h.id)
	}
	idle := c.mu.state == stateRetired && len(c.mu.calls) == 0
	c.mu.Unlock()
	switch {
	case k == nil:
		c.parts.discardMessage(h.id) // The call has timed out.
	case whole:
		if !k.sentAt.IsZero() && len(message) <= maxTimedBytes {
			took := time.Since(k.sentAt)
			c.owner.roundTrip.add(took, k.sentAt.Add(took))
		}
		c.completeCall(k, Response{Status: Status(head.kind), Ring: head.ring, Payload: message}, nil)()
	}
	if idle {
		c.kill(errRetired)
	}
	return nil
}

// tryRetire stops c from accepting calls, and lets it close after the calls in flight. It returns
// false if c is not up.
func (c *outgoing) tryRetire() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.mu.state != stateUp {
		return false
	}
	c.mu.state = stateRetired
	close(c.stoppedAccepting)
	if len(c.mu.calls) == 0 {
		c.kill(errRetired)
	}
	return true
}

// isIdle reports whether the connection has no pending calls.
func (c *outgoing) isIdle() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.mu.calls) == 0
}

// failCalls closes a dead connection and fails all its pending calls. It may be called more than
// once.
func (c *outgoing) failCalls() {
	var failed []func()
	c.mu.Lock()
	was := c.mu.state
	if was != stateClosed {
		c.mu.state = stateClosed
		c.mu.err = wrapUnreachable(c.addr, c.err)
		if c.t.ctx.Err() != nil {
			c.mu.err = ErrClosed // c.err may only be a consequence of closing, such as a failed read.
		}
	}
	// The requests may have been executed. The error says only that the peer is unreachable.
	for id, k := range c.mu.calls {
		delete(c.mu.calls, id)
		failed = append(failed, c.completeCall(k, Response{}, c.mu.err))
	}
	c.mu.waiting = nil
	c.mu.Unlock()
	if c.nc != nil {
		c.t.closeConn(c.nc)
	}
	for _, callback := range failed {
		callback()
	}
	// In these two states, the channel is already closed.
	if was != stateRetired && was != stateClosed {
		close(c.stoppedAccepting)
	}
}

// heldBackError is an error of Config.BeforeSend. It matches ErrBusy, because nothing was sent and the peer has not failed.
type heldBackError struct{ cause error }

func (e heldBackError) Error() string   { return "transport: " + e.cause.Error() }
func (e heldBackError) Unwrap() []error { return []error{ErrBusy, e.cause} }
