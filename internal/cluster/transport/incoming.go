package transport

import (
	"fmt"
	"net"
	"sync"
	"sync/atomic"
	"time"
)

// incoming is a connection that carries another node's calls.
type incoming struct {
	*link

	mu struct {
		sync.Mutex
		inflight int  // requests that the handler has not answered
		showing  bool // a timer will call showActivity
		retired  bool // made under another cluster: ends with its last request
	}
}

// showEvery is how often a node with unanswered requests shows that it is alive (see
// Transport.Quiet). The usual heartbeat is too rare: within a quarter of a second a peer must know
// a busy node from a dead one. A faster heartbeat for all connections would always cost a large
// cluster something. A heartbeat keeps the next call of showActivity from sending one, so there are
// ten a second.
const showEvery = 50 * time.Millisecond

// serveCalls finishes the handshake and serves calls until the connection is dead.
func (t *Transport) serveCalls(nc net.Conn, s *session) {
	other, err := readHello(nc)
	if err == nil {
		err = s.vouchesFor(other)
	}
	if err != nil {
		t.reject(nc, fmt.Errorf("handshake: %w", err))
		return
	}
	if _, asks := other.mode(); !s.tls && (asks || s.mode == Require) {
		if err := s.tellMode(nc, other); err != nil {
			t.reject(nc, err)
		}
		t.untrack(nc)
		return
	}
	defer t.addCaller(other.node, nc)()
	own := t.hello()
	// The peer gets an answer even if it is refused, so that it learns why.
	if _, err := nc.Write(own.append(nil)); err != nil {
		t.reject(nc, fmt.Errorf("handshake: %w", err))
		return
	}
	who, err := agree(own, other, nc.RemoteAddr().String())
	if err != nil {
		t.reportDuplicate(err, other.addr)
		t.reject(nc, err)
		return
	}
	if err := nc.SetDeadline(time.Time{}); err != nil {
		t.reject(nc, err)
		return
	}
	if who.Member && !s.refused() {
		t.cfg.Heard(who, other.position)
	}
	c := &incoming{link: t.newLink()}
	c.setConn(handshake{conn: nc, own: own, other: other, peer: who, session: s})
	if !t.register(c) {
		// The cluster has changed since the hello. The peer connects again and gets a new one.
		t.untrack(nc)
		return
	}
	defer t.unregister(c)
	// The peer is alive, so this node's calls to it need not wait for the end of a backoff.
	t.Wake(other.addr)
	// This goroutine reads. The connection is over when all three have ended.
	var wg sync.WaitGroup
	wg.Go(c.writeLoop)
	wg.Go(c.watch)
	c.readLoop(c.handleFrame)
	wg.Wait()
}

// watch sends heartbeats and notices silence until c is dead. Then it closes the connection.
func (c *incoming) watch() {
	tick := time.NewTicker(c.t.cfg.Heartbeat)
	defer tick.Stop()
	for {
		select {
		case <-c.dead:
			c.t.untrack(c.nc)
			return
		case <-c.t.ctx.Done():
			c.kill(ErrClosed)
		case <-tick.C:
			c.mu.Lock()
			retired := c.mu.retired
			c.mu.Unlock()
			// A retired connection that does not come to its end is killed after some time.
			c.checkHeartbeat(c.review() || retired)
		}
	}
}

// handleFrame handles a frame from the peer, on the reader's goroutine.
func (c *incoming) handleFrame(h header, payload []byte) error {
	if h.has(flagAnswer) {
		return malformed("received a response on a connection for requests")
	}
	// While too many answers wait to be sent, no further request is read. A peer that does not read its
	// answers cannot fill the memory.
	if !c.awaitRoom() {
		return c.err
	}
	head, message, whole, err := c.parts.add(h, payload)
	if err != nil {
		return err
	}
	if r := c.session.forbids(Kind(h.kind)); r != nil && (whole || !h.has(flagPart)) {
		c.parts.refuse(h.id)
		c.answer(h.id, Response{Status: StatusError, Payload: []byte(r.Text)})
		return nil
	}
	if !h.has(flagPart) && !c.member() && !c.t.cfg.Open(Kind(h.kind)) {
		// Refused at the first part, so that a stranger cannot fill the memory.
		c.parts.refuse(h.id)
		c.t.count.refusals.Add(1)
		c.answer(h.id, Response{Status: StatusRefused})
		return nil
	}
	if whole {
		c.dispatch(head, message)
	}
	return nil
}

// member reports whether the peer belongs to this node's present cluster.
func (c *incoming) member() bool {
	return c.peer.Member && c.own.cluster == *c.t.cluster.Load()
}

// awaitRoom waits until few enough bytes wait to be written. It returns false if the connection
// died.
func (c *incoming) awaitRoom() bool {
	for c.queue.holdsMore(c.t.cfg.MaxQueuedBytes, c.t.cfg.MaxMessageBytes) {
		c.paused.Store(true)
		select {
		case <-c.queue.room:
		case <-c.dead:
			return false
		}
	}
	c.paused.Store(false)
	return true
}

// dispatch gives a complete request to the handler.
func (c *incoming) dispatch(h header, payload []byte) {
	c.t.count.requests.Add(1)
	c.mu.Lock()
	busy := c.mu.inflight >= c.t.cfg.MaxInbound
	if !busy {
		c.mu.inflight++
		if !c.mu.showing {
			c.mu.showing = true
			// One timer for all requests of the connection. It ends when the handler has answered
			// them.
			time.AfterFunc(showEvery, func() { c.showActivity(c.writes.Load()) })
		}
	}
	c.mu.Unlock()
	if busy {
		c.t.count.busyAnswers.Add(1)
		c.answer(h.id, Response{Status: StatusBusy})
		return
	}
	if barrier := c.t.cfg.Barrier; barrier != 0 && Kind(h.kind) == barrier {
		c.endEarlier()
	}
	c.t.count.inbound.Add(1)
	r := &replier{c: c, id: h.id}
	c.t.cfg.Handler(c.peer, Request{
		Kind:    Kind(h.kind),
		Ring:    h.ring,
		Budget:  time.Duration(h.budget) * time.Millisecond,
		Payload: payload,
	}, r.reply)
}

// showActivity sends a heartbeat if the peer waits for answers and nothing was written since the
// last call, when writes was before. It calls itself again as long as the peer waits.
func (c *incoming) showActivity(before uint64) {
	select {
	case <-c.dead:
		return
	default:
	}
	c.mu.Lock()
	asked := c.mu.inflight > 0
	c.mu.showing = asked
	c.mu.Unlock()
	if !asked {
		return
	}
	writes := c.writes.Load()
	if writes == before {
		c.sendHeartbeat()
	}
	time.AfterFunc(showEvery, func() { c.showActivity(writes) })
}

// replier answers one request.
type replier struct {
	c    *incoming
	id   uint64
	used atomic.Bool
}

// reply sends the answer. A second call does nothing.
func (r *replier) reply(res Response) {
	if !r.used.CompareAndSwap(false, true) {
		return
	}
	c := r.c
	c.answer(r.id, res)
	c.t.count.inbound.Add(-1)
	c.mu.Lock()
	c.mu.inflight--
	// A retired connection ends when each of its requests has an answer.
	last := c.mu.retired && c.mu.inflight == 0
	c.mu.Unlock()
	if last {
		c.queue.finish()
	}
}

// answer queues an answer. Only optional ones are refused for lack of room: the requests of the others
// are bounded instead.
func (c *incoming) answer(id uint64, res Response) {
	select {
	case <-c.dead:
		return
	default:
	}
	if most := c.t.cfg.MaxAnswerBytes; res.Optional && most > 0 && c.queue.holdsMore(most, most) {
		c.t.count.busyAnswers.Add(1)
		res = Response{Status: StatusBusy, Ring: res.Ring}
	}
	// The request was carried out. Without this answer the caller would wait for its whole budget.
	if int64(len(res.Payload)) > c.message {
		c.t.count.largeAnswers.Add(1)
		c.t.log.Warn("a response to a peer exceeds the message size limit",
			"peer", c.peer.Addr, "bytes", len(res.Payload), "limit", c.message)
		res = Response{Status: StatusTooLarge, Ring: res.Ring}
	}
	c.send(header{id: id, kind: uint8(res.Status), flags: flagAnswer, ring: res.Ring}, res.Payload, 0, 0, nil)
}

// retire ends c after its last request if c was made under another cluster.
func (c *incoming) retire(cluster string) {
	if c.own.cluster == cluster {
		return
	}
	// Without this the caller would take the end for a failure, and fail its calls until it has connected again.
	c.answer(renewID, Response{})
	c.mu.Lock()
	c.mu.retired = true
	last := c.mu.inflight == 0
	c.mu.Unlock()
	if last {
		// No request is under way. Otherwise the last reply finishes the queue.
		c.queue.finish()
	}
}
