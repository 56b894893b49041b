package quorum

import (
	"context"
	"time"

	"cartwheel/vclock"
)

// Get reads an object: the full copy from one owner, digests from as many others as the
// levels need, full copies of those that differ. With Sloppy a fallback is asked in place of
// an owner that failed or is away, as far as the levels need it. Get answers the merge of
// what the counted replicas have. Owners' copies seen to be stale are repaired after the
// answer, or before it with RepairBefore. A key that is missing or deleted is an answer: see [vclock.Object.Missing].
// Get returns when the levels are met, can no longer be met, or time or ctx ran out.
//
// The result's Object is shared with repairs under way: read-only. Its Receipt is set with
// errors as well, as far as anything is known.
func (c *Coordinator) Get(ctx context.Context, r GetRequest) (GetResult, error) {
	if ctx.Err() != nil {
		return GetResult{}, contextError(ctx)
	}
	c.stats.gets.Add(1)
	return c.get(ctx, &r)
}

func (c *Coordinator) get(ctx context.Context, r *GetRequest) (GetResult, error) {
	g := &get{request: r.RequestID, done: make(chan struct{})}
	g.c = c
	err := errOtherRing
	for err == errOtherRing {
		err = g.prepare(r)
	}
	if err != nil {
		c.stats.count(err)
		return GetResult{Receipt: g.core.receipt()}, err
	}
	g.core.route.view = c.cfg.Trace(ctx, g.core.route.view)
	g.start()
	if err := c.await(ctx, g.done); err != nil {
		g.mu.Lock()
		g.core.gone = true
		g.mu.Unlock()
		return GetResult{}, err
	}
	if g.err == nil && r.RepairBefore && g.core.route.other != nil && !g.result.Object.Missing() {
		g.result, g.err = c.confirm(ctx, r, g)
	}
	result := g.result
	g.result = GetResult{} // calls under way keep g in memory
	return result, g.err
}

// get is one read under way.
//
// Its way through this file:
//
//	prepare ─> start ─> send ─> answer ─> ... ─> do: the client has its answer
//	                            tick, when somebody is slow: send to one more
//	after the answer, where copies differ:       send a repair ─> repaired
type get struct {
	shell
	request vclock.RequestID
	core    getCore

	done   chan struct{} // closed when result and err are set
	result GetResult
	err    error
}

// prepare checks the request and admits it.
func (g *get) prepare(r *GetRequest) (err error) {
	core := &g.core
	core.options, core.memory, core.votesOnly, core.repairs = r.Options, r.Room, r.votesOnly, g.c
	if core.route, err = g.c.route(r.Key, r.N); err != nil {
		return err
	}
	core.route.lossy = r.Lossy
	if core.levels, err = r.readLevels(len(core.route.owners)); err != nil {
		return err
	}
	// No vote yet, and lost all the same: the ring has too few members for a level.
	if t := core.tally(); t.outcome() == lost {
		return core.route.unreachable(t.shortfall(), core.receipt())
	}
	if r.Timeout <= 0 {
		return ErrTimeout
	}
	core.now = g.c.peers.now()
	core.deadline = core.now + r.Timeout
	// At most half of a short request: a fallback that is asked then needs the other half.
	core.patience = min(g.c.cfg.HintAfter, r.Timeout/2)
	return g.c.begin(&g.core.route)
}

func (g *get) start() {
	g.core.peers = g.c.peers.of(g.core.route.view.Ring)
	var room [4]call
	g.mu.Lock()
	calls, s := g.core.begin(room[:0])
	g.mu.Unlock()
	g.do(calls, s)

	// Most reads have their answer by now, and need no timer.
	g.mu.Lock()
	if !g.core.answered {
		g.timer = time.AfterFunc(g.core.wait(), g.tick)
	}
	g.mu.Unlock()
}

// answer takes a replica's copy or digest, early or late.
func (g *get) answer(c call, r ReadReply) {
	now := g.c.peers.now()
	g.learn(c, r.Err, now)
	// Before the step, which may begin another one.
	g.finishFollowUp(c)
	var room [4]call
	g.mu.Lock()
	calls, s := g.core.answer(room[:0], c, r, now)
	g.setTimerLocked(s.wake, now)
	g.mu.Unlock()
	if s.late {
		g.c.stats.late(r.Err)
	}
	g.do(calls, s)
}

// learn remembers how the member has answered.
func (g *get) learn(c call, err error, now time.Duration) {
	g.c.samples.read(err, int(c.member) == g.core.route.view.Self, c.at, now)
	// How long a peer takes decides whom the next reads ask first, and how long they wait for it.
	switch peer := g.core.peers[c.member]; {
	case err == nil:
		peer.answered(now-c.at, now)
	// A node whose copy is damaged or unsure is there, and no slower than before.
	case !mendable(err):
		peer.failed(now)
	}
}

// repaired takes the answer to a repair.
func (g *get) repaired(c call, w WriteReply) {
	now := g.c.peers.now()
	g.finishFollowUp(c)
	if w.Err != nil {
		g.c.stats.repairsFailed.Add(1)
	}
	var room [4]call
	g.mu.Lock()
	calls, s := g.core.repaired(room[:0], c, w, now)
	g.setTimerLocked(s.wake, now)
	g.mu.Unlock()
	g.do(calls, s)
}

// finishFollowUp counts a call as over, if it was a repair after the answer.
func (g *get) finishFollowUp(c call) {
	if c.followUp {
		g.c.followUps.Add(-1)
	}
}

// tick is called by the timer.
func (g *get) tick() {
	now := g.c.peers.now()
	var room [4]call
	g.mu.Lock()
	slow := g.core.awaited()
	calls, s := g.core.tick(room[:0], now)
	g.setTimerLocked(s.wake, now)
	g.mu.Unlock()
	if s.hedged {
		g.c.stats.hedges.Add(1)
		// A peer that hangs gives no samples, and would keep its good average until its call fails.
		for _, c := range slow {
			g.core.peers[c.member].answered(now-c.at, now)
		}
	}
	g.do(calls, s)
}

// do carries out a step.
func (g *get) do(calls []call, s getStep) {
	if s.answered {
		if s.differ {
			g.c.stats.mismatches.Add(1)
		}
		if g.core.held > 0 { // nobody changes it after the answer
			g.core.memory.Give(g.core.held)
		}
		g.result, g.err = s.result, s.err
		g.c.stats.count(s.err)
		g.c.answered()
		// Last, as Get reads the result without a lock.
		close(g.done)
	}
	for _, c := range calls {
		g.send(c, s.object, s.encoded)
	}
	if s.ended {
		if g.core.kept > 0 {
			g.c.kept.Add(-g.core.kept)
			g.flushTimer()
		}
		g.c.end(&g.core.route)
	}
}

// send makes a call. object and encoded are what a repair sends.
func (g *get) send(c call, object vclock.Object, encoded []byte) {
	route := &g.core.route
	to := route.view.Replicas[c.member]
	budget := g.core.deadline - c.at + budgetSlack
	// The client has its answer. A repair may take longer than the read was allowed to.
	if c.followUp {
		budget = g.c.cfg.FollowUpTimeout
	}
	if c.kind == repairCopy {
		g.c.stats.readRepairs.Add(1)
		to.Merge(Merge{Target: route.target, Object: object, Encoded: encoded, Budget: budget, Done: func(w WriteReply) {
			g.repaired(c, w)
		}})
		return
	}
	q := Read{Target: route.target, Digest: c.kind == readDigest, Did: g.request, Budget: budget, Done: func(r ReadReply) {
		g.answer(c, r)
	}}
	if c.owner != nobody {
		g.c.stats.fallbackReads.Add(1)
		q.Target = route.hintTarget(int(c.owner))
		q.Owners = route.view.Owners(q.Target)
	}
	to.Read(q)
}
