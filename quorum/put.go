package quorum

import (
	"context"
	"errors"
	"slices"
	"time"

	"cartwheel/internal/cluster"
	"cartwheel/ring"
	"cartwheel/vclock"
)

// Put writes a value or a tombstone. If this node owns the key, its replica mints the dot
// and the object goes to the other owners while the local store syncs; else the put is
// forwarded. For an owner that fails, is silent or away a fallback takes a hint.
// Put returns when the levels are met, can no longer be met, or time or ctx ran out. What
// was sent goes on in every case: after an error the write may still become visible, except
// after *LevelError, *RefusedError, ErrNotReady, ErrOverloaded, ErrClosed before the request
// began, and an *UnsatisfiedError that is not Written.
//
// The result's Receipt is set with errors as well, as far as anything is known.
func (c *Coordinator) Put(ctx context.Context, r PutRequest) (PutResult, error) {
	if ctx.Err() != nil {
		return PutResult{}, contextError(ctx)
	}
	c.stats.puts.Add(1)
	return c.put(ctx, &put{request: r, mayForward: true})
}

// Coordinate runs a put that another node forwarded to this one. It is Put, but never
// forwards again: if this node cannot mint, the error is a *RefusedError, and the sender
// asks another node. With standIn it mints also as a fallback, in place of one owner, if the
// put is sloppy and asks for no primary: with PW an owner must be reached anyway, and then
// it can mint.
func (c *Coordinator) Coordinate(ctx context.Context, r PutRequest, standIn bool) (PutResult, error) {
	c.stats.coordinated.Add(1)
	r.Attempt = 1 // if it was sent before, its sender has said so in the context
	// No mayForward: a request makes one hop at most, so that it cannot go in circles.
	return c.put(ctx, &put{request: r, standIn: standIn})
}

func (c *Coordinator) put(ctx context.Context, p *put) (PutResult, error) {
	p.c = c
	p.client = putClient{c: c, done: make(chan struct{})}
	p.to = &p.client
	err := p.check()
	if err == nil && p.mustProbe() {
		err = p.probe(ctx)
	}
	if err == nil {
		err = p.admit()
	}
	for err == errOtherRing {
		if err = p.check(); err == nil {
			err = p.admit()
		}
	}
	// Nobody has heard of the put, so it can be repeated without harm.
	if err != nil {
		c.stats.count(err)
		return PutResult{Receipt: p.core.route.receipt(p.emptyTally().receipt())}, err
	}
	p.core.route.view = c.cfg.Trace(ctx, p.core.route.view)
	p.start()
	if err := c.await(ctx, p.client.done); err != nil {
		return PutResult{}, err
	}
	return p.client.result, p.client.err
}

// put is one put under way that this node coordinates, or is about to forward.
//
// Its way through this file:
//
//	check ─> probe, if need be ─> admit ─> start
//
//	this node may mint:    Local.Mint ─> minted ─> deliver ─> vote ... ─> answer
//	its store refuses:     Local.Mint ─> stored ─> notMinted ─> passOn ─> forward
//	it may not mint:       passOn ─> forward
type put struct {
	shell
	request    PutRequest
	mayForward bool
	standIn    bool // may mint without owning the key
	client     putClient
	to         putAnswers // the client, or a forward that this put is part of
	core       putCore

	object  vclock.Object // as minted
	encoded []byte
}

// check finds the key's owners and whether they can meet the levels at all.
func (p *put) check() (err error) {
	r := &p.request
	if p.core.route, err = p.c.route(r.Key, r.N); err != nil {
		return err
	}
	p.core.route.lossy = r.Lossy
	if p.core.levels, err = r.writeLevels(len(p.core.route.owners)); err != nil {
		return err
	}
	if other := p.core.route.other; other != nil {
		other.setLevels(&r.Options)
	}
	// All slots are open, and even so a level is out of reach: there are too few owners for it.
	if t := p.emptyTally(); t.outcome() == lost {
		return p.core.route.unreachable(t.shortfall(), p.core.route.receipt(t.receipt()))
	}
	return nil
}

// emptyTally is the tally before anybody was asked.
func (p *put) emptyTally() *writeTally {
	return &writeTally{slots: len(p.core.route.owners), levels: p.core.levels}
}

// admit takes up a request that was checked.
func (p *put) admit() error {
	r, core := &p.request, &p.core
	if r.Timeout <= 0 {
		return ErrTimeout
	}
	core.without = 0 // on another ring the owners are counted anew
	// While owners change all of them are asked: there is a second placement whose levels would have to spare them.
	for _, owner := range core.route.owners {
		if core.route.other == nil && core.route.behind(owner) {
			core.without++
		}
	}
	// The levels need an owner that is behind. The write would add to that owner's load, and the client would
	// wait for a refusal. So the client is told at once to come again later.
	if core.without > 0 && core.without > p.spare() {
		p.c.stats.overloaded.Add(1)
		return ErrOverloaded
	}
	core.deadline = p.c.peers.now() + r.Timeout
	return p.c.begin(&core.route)
}

// spare returns how many owners the levels can do without, beside those that are away.
//
// With W=2 of three owners that is one. If one of the three is away and no fallback takes its
// place, it is none.
func (p *put) spare() int {
	route, l := &p.core.route, &p.core.levels
	away := 0
	for _, owner := range route.owners {
		if !route.alive(owner) {
			away++
		}
	}
	if p.mayStandIn() {
		away -= min(away, len(route.fallbacks))
	}
	return len(route.owners) - away - max(l.w, l.pw, l.dw, l.confirms)
}

// mayStandIn reports whether the request lets a node mint that does not own the key.
func (p *put) mayStandIn() bool { return p.request.Sloppy && p.core.levels.pw == 0 }

// minterSlot returns the slot that this node may mint for: its own, or, standing in, that of
// the first owner that is away, since the others may well get the object; -1 for none.
func (p *put) minterSlot() int {
	route := &p.core.route
	self := route.view.Self
	if self < 0 {
		return -1
	}
	minters := route.owners
	if !p.mayForward && route.view.Ring.Stage() == ring.StageSwitching {
		// A sender with the ring before asks only the former owners. These still get every write.
		minters = route.writeTo()
	}
	if i := slices.Index(minters, self); i >= 0 || !p.standIn || !p.mayStandIn() {
		return i
	}
	// If all owners seem alive, none of them took the put when it was asked: any may be stood in
	// for.
	return max(0, slices.IndexFunc(route.owners, func(owner int) bool { return !route.alive(owner) }))
}

// write returns what is to be minted.
func (p *put) write() vclock.Write {
	w := p.request.write()
	w.Unmarked = !p.core.route.view.Supports(cluster.CapRequestMarkers)
	return w
}

func (r *PutRequest) write() vclock.Write {
	w := vclock.Write{
		Context: r.Context, TakeLocal: r.Lossy, RequestID: r.RequestID, Expiry: r.Expiry, Deleted: r.Deleted,
		ContentType: r.ContentType, Meta: r.Meta, Value: r.Value,
	}
	// An Attempt of 0 may be a second one: nobody has counted.
	if r.Attempt != 1 {
		return w.Repeated()
	}
	return w
}

// start lets this node mint if it may, else forwards.
func (p *put) start() {
	core := &p.core
	if core.minter = p.minterSlot(); core.minter < 0 {
		p.passOn(nil)
		return
	}
	core.peers = p.c.peers.of(core.route.view.Ring)
	core.sloppy, core.timeout = p.request.Sloppy, p.request.Timeout
	core.hintAfter, core.followUp = min(p.c.cfg.HintAfter, p.request.Timeout/2), p.c.cfg.FollowUpTimeout
	now := core.deadline - p.request.Timeout // the time that admit has read
	p.mu.Lock()
	wake := core.begin(now)
	target := core.route.target
	if core.mintsHint() {
		target = core.route.hintTarget(core.slots[core.minter].owner)
		p.c.stats.fallbackMints.Add(1)
	}
	// Before Mint is called: its answer may come inline, and stops the timer.
	p.timer = time.AfterFunc(wake-now, p.tick)
	p.mu.Unlock()
	core.route.view.Local.Mint(Mint{
		Target: target,
		Write:  p.write(),
		Minted: p.minted,
		Done:   p.stored,
	})
}

// minted sends the object, which the local store has just minted, to the other owners, or to
// fallbacks. It runs on the store's committer, before the local commit: encoding here costs that
// less than waking another goroutine to do it.
func (p *put) minted(o vclock.Object) {
	now := p.c.peers.now()
	p.mu.Lock()
	if p.core.out == 0 {
		// A disk that hung came back after the store had given this write up and it was passed
		// on: what is minted now goes nowhere from here, as it belongs to nobody's count.
		p.mu.Unlock()
		return
	}
	p.object = o
	// A cluster of one node sends nothing.
	if len(p.core.route.writeTo())+len(p.core.route.fallbacks) > 1 {
		p.encoded = o.Append(make([]byte, 0, o.Size()))
	}
	// Three owners are usual: no slice has to grow for them.
	var room [3]delivery
	calls, wake := p.core.mint(room[:0], now)
	p.setTimerLocked(wake, now)
	p.mu.Unlock()
	p.deliver(calls)
}

// stored takes what the local replica says.
func (p *put) stored(_ vclock.Object, w WriteReply) {
	core := &p.core
	p.mu.Lock()
	// Nothing was minted, so nobody has the write, and another node may take it. Once it was minted
	// the others have it as well: then a failed commit is one failed vote, further below.
	if w.Err != nil && !core.minted {
		late := core.mintRefused()
		p.timer.Stop()
		p.mu.Unlock()
		p.notMinted(w.Err, late)
		return
	}
	d := delivery{slot: core.minter, member: core.route.view.Self, hint: core.mintsHint(), at: core.slots[core.minter].since}
	p.mu.Unlock()
	p.vote(d, w)
}

// notMinted ends a put that the local replica did not take, or passes it on.
func (p *put) notMinted(err error, late bool) {
	switch {
	case late:
		// The client has its answer already: the time was up.
		p.c.stats.late(err)
		p.c.end(&p.core.route)
	case refusedEverywhere(err):
		// An object that is too large here is too large everywhere: the client has to know.
		p.giveUp(err)
	default:
		p.passOn(err)
	}
}

// refusedEverywhere reports whether a refusal would be the same at every replica.
func refusedEverywhere(err error) bool {
	e, ok := errors.AsType[*RefusedError](err)
	return ok && (e.Reason == TooLarge || e.Reason == TooManySiblings || e.Reason == OtherWrite)
}

// passOn forwards the put to another node: this one may not mint (cause nil) or its replica does
// not take the write now. A put that was forwarded already is refused instead.
func (p *put) passOn(cause error) {
	if p.mayForward {
		newForward(p, cause).start()
		return
	}
	if cause == nil {
		cause = &RefusedError{Reason: WrongRing, Text: "the write was forwarded to a node that is not allowed to coordinate writes for this key"}
	}
	p.giveUp(cause)
}

// giveUp ends a put that was sent to nobody.
func (p *put) giveUp(err error) {
	p.to.answer(PutResult{Receipt: p.core.route.receipt(p.emptyTally().receipt())}, err)
	p.c.end(&p.core.route)
}

// vote takes an answer for a slot, early or late, of its owner or of a fallback.
func (p *put) vote(d delivery, w WriteReply) {
	now := p.c.peers.now()
	// First of all: what the core decides now depends on how the peer has answered.
	p.learn(d, w, now)
	var room [3]delivery
	p.mu.Lock()
	calls, s := p.core.vote(room[:0], d, w, now)
	p.setTimerLocked(s.wake, now)
	p.mu.Unlock()
	p.do(calls, s, w.Err)
}

// learn remembers how the member has answered.
func (p *put) learn(d delivery, w WriteReply, now time.Duration) {
	here := d.member == p.core.route.view.Self
	p.c.samples.write(w, d.hint, here, d.at, now)
	if w.Err != nil && d.hint {
		p.c.stats.hintsRefused.Add(1)
	}
	// The rest is about peers: deliver counts the calls to them, and none to this node.
	if here {
		return
	}
	peer := p.core.peers[d.member]
	// Also after a failure: the peer has this write no longer to answer.
	peer.asked.Add(-1)
	if w.Err == nil {
		peer.acked(now-d.at, p.core.hintAfter, now)
	}
}

// tick is called by the timer.
func (p *put) tick() {
	now := p.c.peers.now()
	var room [3]delivery
	p.mu.Lock()
	calls, s := p.core.tick(room[:0], now)
	p.setTimerLocked(s.wake, now)
	p.mu.Unlock()
	p.do(calls, s, nil)
}

// do carries out a step. err is that of the event.
func (p *put) do(calls []delivery, s putStep, err error) {
	if s.late {
		p.c.stats.late(err)
	}
	if s.answered {
		result := PutResult{Receipt: s.receipt}
		if s.err == nil {
			result.Object = p.object
		}
		p.to.answer(result, s.err)
	}
	p.deliver(calls)
	if s.ended {
		if p.object.ValueBytes() > uncounted {
			p.flushTimer()
		}
		p.c.end(&p.core.route)
	}
}

// deliver makes calls that the core has counted.
func (p *put) deliver(calls []delivery) {
	if len(calls) == 0 {
		return
	}
	route := &p.core.route
	m := Merge{Object: p.object, Encoded: p.encoded}
	for _, d := range calls {
		owner := route.writeTo()[d.slot]
		// No call, but the news that the owner lacks the write: see [Config].Missed.
		if d.member == nobody {
			p.c.stats.missed.Add(1)
			p.c.cfg.Missed(route.view.UUID(owner), route.target.Partition)
			continue
		}
		if d.member != route.view.Self {
			p.core.peers[d.member].asked.Add(1)
		}
		m.Target, m.Budget = route.target, p.core.until-d.at
		if d.hint {
			p.c.stats.hintsSent.Add(1)
			m.Target = route.hintTarget(owner)
		}
		m.Done = func(w WriteReply) { p.vote(d, w) }
		route.view.Replicas[d.member].Merge(m)
	}
}
