package transport

import (
	"fmt"
	"math"
	"net"
	"sync"
	"sync/atomic"
	"time"
)

// incoming is an accepted connection that carries another node's calls.
type incoming struct {
	*link

	mu struct {
		sync.Mutex
		inflight         int  // requests to which the handler has not responded
		longPolls        int  // those of the requests whose kind is a long poll
		activityTimerSet bool // a timer will call signalActivity
		retired          bool // the cluster has changed, so the connection closes after its last request
	}
}

// activityInterval is how often a node with pending requests checks whether to send an extra
// heartbeat (see Transport.SinceLastActivity). A caller must distinguish a busy node from a dead
// node within a quarter of a second. The normal heartbeat is too slow for that, and speeding it up
// on all connections would be costly in a large cluster. Each heartbeat counts as a write and
// suppresses the next one, so ten are sent per second.
const activityInterval = 50 * time.Millisecond

// serveCalls completes the handshake of an accepted connection, and serves its requests until it
// closes. It reports a member's position to Config.OnPosition, and interrupts any backoff of this
// node's own connection to the peer. To a query for the TLS mode, or a peer that lacks the required
// TLS, it only sends the mode.
func (t *Transport) serveCalls(nc net.Conn, s *session) {
	other, err := readHello(nc)
	if err == nil {
		err = s.checkHelloIdentity(other)
	}
	if err != nil {
		t.rejectConn(nc, fmt.Errorf("handshake: %w", err))
		return
	}
	if _, isQuery := other.tlsMode(); !s.tls && (isQuery || s.mode == Require) {
		if err := s.respondWithMode(nc, other); err != nil {
			t.rejectConn(nc, err)
		}
		t.closeConn(nc)
		return
	}
	defer t.addCaller(other.node, nc)()
	own := t.newHello()
	// Send the hello even if the peer will be refused, so that the peer can determine the reason.
	if _, err := nc.Write(own.appendTo(nil)); err != nil {
		t.rejectConn(nc, fmt.Errorf("handshake: %w", err))
		return
	}
	remote, err := negotiatePeer(own, other, nc.RemoteAddr().String())
	if err != nil {
		t.reportDuplicate(err, other.addr)
		t.rejectConn(nc, err)
		return
	}
	if err := nc.SetDeadline(time.Time{}); err != nil {
		t.rejectConn(nc, err)
		return
	}
	if remote.Member && !s.isRefused() {
		t.cfg.OnPosition(remote, other.position)
	}
	c := &incoming{link: t.newLink()}
	c.setConn(handshake{conn: nc, own: own, other: other, peer: remote, session: s})
	if !t.registerIncoming(c) {
		// The cluster has changed since the hello was sent. The peer reconnects and gets a current
		// hello.
		t.closeConn(nc)
		return
	}
	defer t.unregisterIncoming(c)
	// The peer is up, so this node's calls to it need not wait for a backoff to expire.
	t.Wake(other.addr)
	// This goroutine becomes the reader, and then waits for the other two.
	var wg sync.WaitGroup
	wg.Go(c.writeLoop)
	wg.Go(c.monitorLoop)
	c.readLoop(c.handleFrame)
	wg.Wait()
}

// monitorLoop supervises the connection until it is dead, and then closes the socket. At each
// heartbeat interval, it sends a heartbeat if the connection is idle, and asks the caller to
// reconnect if the TLS settings have changed.
//
// It kills the connection when the peer is unresponsive or the Transport closes. It also does so
// retiredHeartbeats intervals after the connection was retired or the peer lost this node's trust.
func (c *incoming) monitorLoop() {
	tick := time.NewTicker(c.t.cfg.Heartbeat)
	defer tick.Stop()
	for {
		select {
		case <-c.dead:
			c.t.closeConn(c.nc)
			return
		case <-c.t.ctx.Done():
			c.kill(ErrClosed)
		case <-tick.C:
			c.mu.Lock()
			// Received data may be the first part of a large request, whose caller expects heartbeats.
			retired, serving := c.mu.retired, c.mu.inflight > 0 || c.hasReadSinceTick()
			c.mu.Unlock()
			// A retired or distrusted connection is killed if it does not finish in time.
			c.checkHeartbeat(linkActivity{serving: serving}, c.requestRenewalIfOutdated() || retired)
		}
	}
}

// handleFrame reassembles requests from the peer's frames, and dispatches each complete request. It
// refuses the kinds that a removed peer or a peer outside the cluster may not send. It runs on the
// reader's goroutine, and blocks while too many responses are queued. An error kills the
// connection.
func (c *incoming) handleFrame(h header, payload []byte) error {
	if h.hasFlag(flagResponse) {
		return malformedError("received a response on a connection for requests")
	}
	// Stop reading requests while too many responses are queued. Otherwise a peer that does not
	// read its responses could exhaust the memory.
	if !c.waitForQueueSpace() {
		return c.err
	}
	head, message, whole, err := c.parts.addFrame(h, payload)
	if err != nil {
		return err
	}
	if r := c.session.checkKind(Kind(h.kind)); r != nil && (whole || !h.hasFlag(flagPart)) {
		c.parts.discardMessage(h.id)
		c.sendResponse(h.id, Response{Status: StatusError, Payload: []byte(r.Text)})
		return nil
	}
	if !h.hasFlag(flagPart) && !c.isMember() && !c.t.cfg.Open(Kind(h.kind)) {
		// Refuse at the first part, so that a node outside the cluster cannot exhaust the memory.
		c.parts.discardMessage(h.id)
		c.t.count.refusals.Add(1)
		c.sendResponse(h.id, Response{Status: StatusRefused})
		return nil
	}
	if whole {
		c.dispatchRequest(head, message)
	}
	return nil
}

// isMember reports whether the peer belongs to this node's current cluster.
func (c *incoming) isMember() bool {
	return c.peer.Member && c.own.cluster == *c.t.cluster.Load()
}

// waitForQueueSpace blocks until the send queue is within its limits. It returns false if the
// connection dies first.
func (c *incoming) waitForQueueSpace() bool {
	for c.queue.exceedsLimits(c.t.cfg.MaxQueuedBytes, c.t.cfg.MaxMessageBytes) {
		c.paused.Store(true)
		select {
		case <-c.queue.spaceFreed:
		case <-c.dead:
			return false
		}
	}
	c.paused.Store(false)
	return true
}

// dispatchRequest passes a complete request to the handler and starts the activity heartbeats, or
// responds with StatusBusy if Config.MaxInbound is reached. Before it passes on a barrier, it
// closes the peer's earlier connections and waits for their readers.
func (c *incoming) dispatchRequest(h header, payload []byte) {
	c.t.count.requests.Add(1)
	isLongPoll := c.t.cfg.LongPoll(Kind(h.kind))
	c.mu.Lock()
	busy := c.mu.inflight >= c.t.cfg.MaxInbound
	if !busy {
		c.mu.inflight++
		if isLongPoll {
			c.mu.longPolls++
		} else if !c.mu.activityTimerSet {
			c.mu.activityTimerSet = true
			// One timer serves all requests of the connection, and stops when none is pending.
			time.AfterFunc(activityInterval, func() { c.signalActivity(c.writes.Load()) })
		}
	}
	c.mu.Unlock()
	if busy {
		c.t.count.busyResponses.Add(1)
		c.sendResponse(h.id, Response{Status: StatusBusy})
		return
	}
	if barrier := c.t.cfg.Barrier; barrier != 0 && Kind(h.kind) == barrier {
		c.closeEarlierConns()
	}
	c.t.count.inbound.Add(1)
	r := &replier{c: c, id: h.id, isLongPoll: isLongPoll}
	c.t.cfg.Handler(c.peer, Request{
		Kind:    Kind(h.kind),
		Ring:    h.ring,
		Timeout: time.Duration(h.timeoutMillis) * time.Millisecond,
		Payload: payload,
	}, r.reply)
}

// signalActivity sends a heartbeat if requests are pending and the write count is still
// previousWrites. It reschedules itself for as long as requests are pending. Long polls do not count.
func (c *incoming) signalActivity(previousWrites uint64) {
	select {
	case <-c.dead:
		return
	default:
	}
	c.mu.Lock()
	pending := c.mu.inflight > c.mu.longPolls
	c.mu.activityTimerSet = pending
	c.mu.Unlock()
	if !pending {
		return
	}
	writes := c.writes.Load()
	if writes == previousWrites {
		c.sendHeartbeat()
	}
	time.AfterFunc(activityInterval, func() { c.signalActivity(writes) })
}

// replier sends the response to one request.
type replier struct {
	c          *incoming
	id         uint64
	used       atomic.Bool
	isLongPoll bool
}

// reply sends the response, and starts closing a retired connection if this was its last request.
// Any later call does nothing.
func (r *replier) reply(res Response) {
	if !r.used.CompareAndSwap(false, true) {
		return
	}
	c := r.c
	c.sendResponse(r.id, res)
	c.t.count.inbound.Add(-1)
	c.mu.Lock()
	if c.mu.inflight--; r.isLongPoll {
		c.mu.longPolls--
	}
	// A retired connection closes after its last response.
	last := c.mu.retired && c.mu.inflight == 0
	c.mu.Unlock()
	if last {
		c.queue.finish()
	}
}

// sendResponse queues a response, unless the connection is dead. An oversized response is replaced
// by StatusTooLarge. If the queue is full, only an optional response is replaced by StatusBusy.
// Other responses are always queued, and are bounded by the limits on requests instead.
func (c *incoming) sendResponse(id uint64, res Response) {
	select {
	case <-c.dead:
		return
	default:
	}
	if res.Optional && !c.hasRoomForOptional(res.Size()) {
		c.t.count.busyResponses.Add(1)
		res = Response{Status: StatusBusy, Ring: res.Ring, Payload: []byte(noRoomText)}
	}
	// The request was executed, so report the problem instead of letting the caller time out.
	if res.Size() > c.maxMessage {
		c.t.count.oversizedResponses.Add(1)
		c.t.log.Warn("a response to a peer exceeds the message size limit",
			"peer", c.peer.Addr, "bytes", res.Size(), "limit", c.maxMessage)
		res = Response{Status: StatusTooLarge, Ring: res.Ring}
	}
	c.enqueueMessage(header{id: id, kind: uint8(res.Status), flags: flagResponse, ring: res.Ring}, res.Payload, res.Tail, 0, 0, nil)
}

// hasRoomForOptional reports whether an optional response may be queued. Large responses never crowd out a small one.
func (c *incoming) hasRoomForOptional(size int64) bool {
	limit := c.t.cfg.MaxResponseBytes
	switch {
	case limit == 0:
		return true
	case c.isSmall(size):
		return !c.queue.exceedsLimits(limit, math.MaxInt64)
	}
	return !c.queue.exceedsLimits(limit, limit)
}

// retireIfOtherCluster asks the caller to reconnect and closes c after its last request, if c's
// handshake used another cluster than the given one.
func (c *incoming) retireIfOtherCluster(cluster string) {
	if c.own.cluster == cluster {
		return
	}
	// Ask the caller to reconnect. Otherwise it would treat the close as a failure, and its calls
	// would fail until it had reconnected.
	c.sendResponse(renewID, Response{})
	c.mu.Lock()
	c.mu.retired = true
	last := c.mu.inflight == 0
	c.mu.Unlock()
	if last {
		// No request is in flight. Otherwise the last reply finishes the queue.
		c.queue.finish()
	}
}
