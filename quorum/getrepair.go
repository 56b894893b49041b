package quorum

import (
	"errors"
	"slices"

	"cartwheel/vclock"
)

// holds reports whether a copy with that digest is part of the object.
//
// For example, n1's full copy came first, and n2's was merged into it. The digest of the merge is a
// new one, and n3 with the same copy as n1 need not be fetched.
func (g *getCore) holds(digest uint64) bool {
	return digest == g.digest || slices.ContainsFunc(g.copies, func(c replicaCopy) bool {
		return c.state == value && c.full && c.digest == digest
	})
}

// fetchDiffering asks for the full copies of digests that no full copy has, and returns what the read comes to then: the
// object holds every copy that still counts. Before the first full copy is here it waits for one under way, which
// probably has the digest, unless it is the only thing that the read still lacks.
func (g *getCore) fetchDiffering(calls []call) ([]call, outcome) {
	result := g.result()
	// Two full copies of one large object would be read and sent, to find that they are equal.
	if result == lost || result != won && g.object.Missing() && g.awaitsFull() {
		return calls, result
	}
	before := len(calls)
	for i := range g.copies {
		if c := &g.copies[i]; c.state == value && !g.holds(c.digest) {
			calls = append(calls, g.read(i, readFull))
		}
	}
	if len(calls) > before {
		result = g.result()
	}
	return calls, result
}

func (g *getCore) awaitsFull() bool {
	return slices.ContainsFunc(g.copies, func(c replicaCopy) bool { return c.state == reading && c.full })
}

// fail marks a copy as failed.
func (g *getCore) fail(one *replicaCopy, err error) {
	one.state, one.digest, one.broken = failed, 0, mendable(err)
	g.causes = append(g.causes, err)
}

// mendable reports whether a copy cannot be read, rather than reached: then it is mended by writing it anew.
func mendable(err error) bool {
	e, ok := errors.AsType[*RefusedError](err)
	return ok && (e.Reason == Corrupt || e.Reason == Failed || e.Reason == Unsure)
}

// join merges a full copy into the object.
func (g *getCore) join(o vclock.Object, digest uint64) {
	switch {
	case g.object.Missing():
		g.object, g.digest = o, digest
	// Equal digests mean equal copies, and there is nothing to merge.
	case digest != g.digest:
		g.differed = true
		merged, changed := vclock.MergeOrLater(g.object, o)
		// Else the object had all of it: the other copy is an older one.
		if changed {
			g.object, g.digest = merged, merged.Digest()
		}
	default:
		return
	}
	// What was encoded for repairs is not the object any more.
	g.encoded = nil
}

// uncounted is how large an object may be that takes no room: MaxInFlight bounds those.
const uncounted = 64 << 10

// hold takes the room of the object as it has become, and reports whether there is so much. Copies wait here
// for slow replicas, for as long as the request may take.
func (g *getCore) hold() bool {
	if g.memory == nil {
		return true
	}
	size := g.object.ValueBytes()
	// What was taken stays taken until the answer, also if a merge makes the object smaller.
	if size <= max(uncounted, g.held) {
		return true
	}
	// The room is asked for the whole object: it may let one pass alone that is larger than itself.
	if g.held > 0 {
		g.memory.Give(g.held)
		g.held = 0
	}
	if !g.memory.Take(size) {
		return false
	}
	g.held = size
	return true
}

// linger takes room for an object that stays after the answer, for late copies and repairs. Without room the read lets go of it.
func (g *getCore) linger() {
	switch size := g.object.ValueBytes(); {
	case size <= max(uncounted, g.kept):
	case g.repairs.keep(g.kept, size):
		g.kept = size
	default:
		g.letGo()
	}
}

// letGo drops the object. Nothing is mended then.
func (g *getCore) letGo() { g.object, g.digest, g.encoded, g.crowded = vclock.Object{}, 0, nil, true }

// stale reports whether an owner's copy lacks something of the object, as far as is known,
// and has not been sent it. A fallback is not mended: what it lacks its owner gets anyway.
//
//	the object      "milk" and "eggs", merged from n1 and n2
//	n1              has "milk": stale
//	n2              has both: not stale
//	n3              has nothing: stale
//	n4, for n3      has "milk": a fallback, left alone
func (g *getCore) stale(c *replicaCopy) bool {
	if g.object.Missing() || c.sent == g.digest || c.ofFallback {
		return false
	}
	// Not those that could not be reached: hints and exchanges are for them.
	return c.state == value && c.digest != g.digest || c.state == missing || c.state == failed && c.broken
}

// repair returns the call that sends the object to a stale copy.
func (g *getCore) repair(i int) call {
	// Once for all copies that need it.
	if g.encoded == nil {
		g.encoded = g.object.Append(make([]byte, 0, g.object.Size()))
	}
	g.copies[i].sent = g.digest
	c := g.call(i, repairCopy)
	c.digest = g.digest
	return c
}

// repairFirst sends the repairs that a won read waits for, and returns what it comes to then: copies have no vote until
// they have acknowledged. With them all, the object is on as many replicas as the levels ask for, so that no later read at
// the same levels can miss it.
func (g *getCore) repairFirst(calls []call) ([]call, outcome) {
	if g.object.Missing() {
		return calls, won
	}
	for i := range g.copies {
		if c := &g.copies[i]; c.state != failed && g.stale(c) {
			calls = append(calls, g.repair(i))
			c.state, g.differed = repairing, true
		}
	}
	return calls, g.result()
}

// followUp returns the calls for which the answer does not wait: repairs of stale copies,
// and full copies of late digests that the object may lack.
func (g *getCore) followUp(calls []call) []call {
	// The object was dropped, so there is nothing to send.
	if g.crowded {
		return calls
	}
	for i := range g.copies {
		c := &g.copies[i]
		// A digest that came late: the copy behind it may have what no other one has.
		unread := c.state == value && !g.holds(c.digest)
		if !unread && !g.stale(c) {
			continue
		}
		if !g.repairs.startFollowUp() {
			c.state = idle // this read asks it for nothing more
			continue
		}
		var next call
		if unread {
			next = g.read(i, readFull)
		} else {
			next = g.repair(i)
		}
		next.followUp = true
		calls = append(calls, next)
	}
	return calls
}
