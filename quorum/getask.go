package quorum

import (
	"slices"
	"time"
)

// callKind is what a read asks of a replica.
type callKind uint8

// A digest is 64 bits, however large the object is. So a read of equal copies sends the object
// once.
const (
	readDigest callKind = iota
	readFull
	repairCopy
)

// call is one replica call of a read, to be made once the lock is released.
type call struct {
	copy     int32 // index into getCore.copies
	member   int32
	owner    int32 // the member that it stands in for, or nobody
	kind     callKind
	followUp bool          // a repair after the answer, one of MaxFollowUps
	digest   uint64        // repairCopy: of the object sent
	at       time.Duration // when it was decided
}

// The ranks of owners that are not asked while others can be.
const (
	rankUnusable = 1 << 9
	rankAway     = 1 << 10
)

// order puts this node first and owners that are away last, before them those to which calls
// fail; those that answer fast come first.
//
// For example, n1 is this node, n2 takes 5 ms, n3 takes 0.2 ms and n4 is away: n1 n3 n2
// n4.
func (g *getCore) order() {
	view := g.route.view
	var room [3]int
	ranks := room[:0]
	for i, c := range g.copies {
		rank := g.peers[c.member].rank(g.now)
		switch {
		case int(c.member) == view.Self:
			rank = -1
		case c.away:
			rank += rankAway
		default:
			if r, ok := view.Replicas[c.member].(Circuit); ok && !r.Usable() {
				rank += rankUnusable
			}
		}
		// Those that are away have the highest ranks, so copies[:live] are the others.
		if !c.away {
			g.live++
		}
		// Insertion keeps the ring's order among equals.
		at := i
		for ; at > 0 && ranks[at-1] > rank; at-- {
			g.copies[at] = g.copies[at-1]
		}
		g.copies[at] = c
		ranks = slices.Insert(ranks, at, rank)
	}
	for i := range g.copies {
		g.copies[i].slot = int32(i)
	}
}

// widen asks further owners, and fallbacks for owners that failed or are away, as long as
// those already asked cannot meet the levels.
func (g *getCore) widen(calls []call) []call {
	// Owners first. Those that are away are beyond live, and are not asked here.
	best := g.hope()
	found := best.found()
	for g.asked < g.live && !found {
		g.asked++
		calls = append(calls, g.read(g.asked-1, g.nextKind()))
		best.values++
		found = best.found()
	}
	if found && len(g.copies) == len(g.route.owners) {
		return calls
	}
	// Then fallbacks, one for each slot whose owner has failed or is away.
	for i := range g.route.owners {
		s := g.slot(i)
		// Who was asked in place of a silent owner and failed is replaced at once.
		wanted := !s.waits && !best.found() || s.waits && s.tried
		if s.answered() || s.fallback != idle || !wanted || !g.fallbackLeft() {
			continue
		}
		calls = g.askFallback(calls, i)
		if !s.waits {
			// A fallback that is asked for a silent owner adds nothing that was not hoped for
			// already.
			best.values++
			best.fallbackValues++
		}
	}
	return calls
}

// nextKind is what to ask of one more node: the full copy, unless one is here or on its way.
func (g *getCore) nextKind() callKind {
	if g.object.Missing() && !g.awaitsFull() {
		return readFull
	}
	return readDigest
}

// fallbackLeft reports whether there is a fallback to ask.
func (g *getCore) fallbackLeft() bool {
	if !g.options.Sloppy {
		return false
	}
	g.fallback = g.route.nextFallback(g.fallback, nobody)
	return g.fallback < len(g.route.fallbacks)
}

// askFallback asks the next fallback, for that slot and no other: a node counts once.
func (g *getCore) askFallback(calls []call, slot int) []call {
	g.copies = append(g.copies, replicaCopy{member: int32(g.route.fallbacks[g.fallback]), slot: int32(slot), ofFallback: true})
	g.fallback++
	return append(calls, g.read(len(g.copies)-1, g.nextKind()))
}

// askRest asks all owners that were not asked, also those that are away. It is the last resort
// of a read that is lost as things stand, and does not wait for them longer than for other
// late answers.
func (g *getCore) askRest(calls []call) []call {
	for i := range g.route.owners {
		if g.copies[i].state == idle {
			calls = append(calls, g.read(i, g.nextKind()))
		}
	}
	// Nobody is left for tick to ask.
	g.asked = g.live
	return calls
}

// read returns the call that reads a copy, whose earlier vote is withdrawn.
func (g *getCore) read(i int, kind callKind) call {
	c := &g.copies[i]
	c.state, c.full, c.since = reading, kind == readFull, g.now
	return g.call(i, kind)
}

// call returns a call for a copy. It names the member, as copies may move before it is made.
func (g *getCore) call(i int, kind callKind) call {
	c := &g.copies[i]
	owner := int32(nobody)
	if c.ofFallback {
		owner = g.copies[c.slot].member
	}
	return call{copy: int32(i), member: c.member, owner: owner, kind: kind, at: g.now}
}

// wait returns for how long the timer is to sleep: until the next node is asked as well,
// until a lost read answers, or until the time is up.
func (g *getCore) wait() time.Duration {
	left := g.deadline - g.now
	switch {
	case g.lost:
		return g.answerBy - g.now
	// The next owner is asked when those before it take longer than usual.
	case g.asked < g.live:
		return min(left, g.hedge())
	case !g.fallbackLeft():
		return left
	}
	// All owners were asked. The next thing to do is to replace the first of them that is silent.
	for i := range g.route.owners {
		if s := g.slot(i); s.waits && s.fallback == idle {
			left = min(left, max(g.silentAt(i)-g.now, minHedgeDelay))
		}
	}
	return left
}

// hedge returns for how long the owners awaited are waited for alone: as long as the slowest
// of them usually takes; but if the next one is faster than that, as long as that one takes.
//
// For example, n1 answers within 40 ms as a rule, and n2, which was not asked, within 3 ms. After 3
// ms without an answer n2 is asked as well: it will probably be first.
func (g *getCore) hedge() time.Duration {
	var delay time.Duration
	for i := range g.copies {
		if s := g.copies[i].state; s == reading || s == repairing {
			delay = max(delay, g.peers[g.copies[i].member].p95())
		}
	}
	return max(min(delay, g.peers[g.copies[g.asked].member].p95()), minHedgeDelay)
}

// replaceSilent asks a fallback for an owner that has been silent, when all owners have been
// asked. One at a time: where the next is needed too, the timer comes again.
func (g *getCore) replaceSilent(calls []call) []call {
	for i := range g.route.owners {
		s := g.slot(i)
		if s.waits && s.fallback == idle && g.now >= g.silentAt(i) && g.fallbackLeft() {
			return g.askFallback(calls, i)
		}
	}
	return calls
}

// silentAt returns when the owner that is awaited in the i-th slot counts as silent. One that is
// alive is given half of the time that the request had at first.
//
// A paused process is replaced after 250 ms. One that lives and has a slow disk may take half of
// the request's time.
func (g *getCore) silentAt(i int) time.Duration {
	c := &g.copies[i]
	heard := g.route.heard(int(c.member), g.now)
	return min(max(c.since, heard)+g.patience, c.since+max(g.patience, g.options.Timeout/2))
}

// awaited returns the reads that have no answer yet.
func (g *getCore) awaited() (calls []call) {
	for _, c := range g.copies {
		if c.state == reading {
			calls = append(calls, call{member: c.member, at: c.since})
		}
	}
	return calls
}
