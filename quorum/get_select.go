package quorum

import (
	"slices"
	"time"
)

// callKind is the type of a replica call that a read makes.
type callKind uint8

// A digest has 64 bits regardless of the object's size. If all replicas agree, a read therefore
// transfers the object only once.
const (
	readDigest callKind = iota
	readFull
	readRepair
)

// getCall describes one replica call of a read. The core creates it under the lock, and the shell
// sends it after unlocking.
type getCall struct {
	replica     int32 // index into getCore.replicas
	member      int32
	owner       int32 // the owner for which member is a fallback, or noMember
	kind        callKind
	followUp    bool          // made after the response, and counted in MaxFollowUps
	allowStub   bool          // see Read.AllowStub
	mayWithhold bool          // see Read.MayWithhold
	digest      uint64        // for readRepair, the digest of the object that is sent
	at          time.Duration // when the core created the call
}

// These penalties are added to an owner's rank, so that it is contacted only after the healthy
// owners.
const (
	rankUnusable = 1 << 9
	rankDown     = 1 << 10
)

// sortOwners sorts the owners into the order in which the read contacts them, and counts the owners
// that are up. This node comes first, followed by the peers in order of latency. Peers with an open
// circuit breaker come next, and owners that are down come last.
//
// For example, n1 is this node, n2 takes 5 ms, n3 takes 0.2 ms, and n4 is down. The order is n1 n3
// n2 n4.
func (g *getCore) sortOwners() {
	view := g.route.view
	var buf [3]int
	ranks := buf[:0]
	for i, c := range g.replicas {
		rank := max(g.peers[c.member].latencyRank(g.now), g.route.distanceRank(int(c.member)))
		switch {
		case int(c.member) == view.Self:
			rank = -1
		case c.down:
			rank += rankDown
		default:
			if r, ok := view.Replicas[c.member].(PeerHealth); ok && !r.Usable() {
				rank += rankUnusable
			}
		}
		// Owners that are down have the highest ranks, so the others end up in replicas[:upOwners].
		if !c.down {
			g.upOwners++
		}
		// Insertion sort is stable, so the preference list decides between equal ranks.
		at := i
		for ; at > 0 && ranks[at-1] > rank; at-- {
			g.replicas[at] = g.replicas[at-1]
		}
		g.replicas[at] = c
		ranks = slices.Insert(ranks, at, rank)
	}
	for i := range g.replicas {
		g.replicas[i].slot = int32(i)
	}
}

// queryMoreReplicas appends reads until the replicas that have been queried could satisfy the
// quorums. It queries further owners first, and then fallback nodes for the owners that have failed
// or are down.
func (g *getCore) queryMoreReplicas(calls []getCall) []getCall {
	// Query the owners that are up first. LevelEachQuorum queries them all, because a hedged read would cross zones again.
	groups, _ := g.route.zoneGroups()
	asksAllOwners := g.asksAllOwners || groups != nil
	best := g.optimisticTally()
	found := best.isFound()
	for g.queried < g.upOwners && (!found || asksAllOwners) {
		g.queried++
		calls = append(calls, g.startRead(g.queried-1, g.nextReadKind()))
		best.values++
		found = best.isFound()
	}
	if found && len(g.replicas) == len(g.route.owners) {
		return calls
	}
	// Then query one fallback node for each slot whose owner has failed or is down.
	for i := range g.route.owners {
		s := g.summarizeSlot(i)
		// If the fallback for an unresponsive owner has failed, replace that fallback immediately.
		wanted := !s.awaitsOwner && !best.isFound() || s.awaitsOwner && s.fallbackTried
		if s.ownerReplied() || s.fallback != stateIdle || !wanted || !g.hasFallbackLeft() {
			continue
		}
		calls = g.queryFallback(calls, i)
		if !s.awaitsOwner {
			// If the owner is still awaited, the optimistic tally already counts this slot.
			best.values++
			best.fallbackValues++
		}
	}
	return calls
}

// nextReadKind returns the kind of read to send to an additional replica. It requests the full
// object, unless one has already arrived or been requested.
func (g *getCore) nextReadKind() callKind {
	if g.isTiny || g.lacksObject() && !g.hasPendingFullRead() {
		return readFull
	}
	return readDigest
}

// hasFallbackLeft reports whether the read is sloppy and has an unused fallback node that is up. It
// advances fallbacksUsed to that node.
func (g *getCore) hasFallbackLeft() bool {
	if !g.options.Sloppy {
		return false
	}
	g.fallbacksUsed = g.route.nextFallback(g.fallbacksUsed, noMember)
	return g.fallbacksUsed < len(g.route.fallbacks)
}

// queryFallback appends a read of the next fallback node for the given slot. Each fallback node is
// used for only one slot, so that no node votes twice. hasFallbackLeft must have returned true.
func (g *getCore) queryFallback(calls []getCall, slot int) []getCall {
	g.replicas = append(g.replicas, readReplica{member: int32(g.route.fallbacks[g.fallbacksUsed]), slot: int32(slot), isFallback: true})
	g.fallbacksUsed++
	return append(calls, g.startRead(len(g.replicas)-1, g.nextReadKind()))
}

// queryRemainingOwners appends reads of all owners that have not been queried, including those that
// are down. It is the last resort of a read that would otherwise fail, and the read waits for these
// owners only for failureGracePeriod.
func (g *getCore) queryRemainingOwners(calls []getCall) []getCall {
	for i := range g.route.owners {
		if g.replicas[i].state == stateIdle {
			calls = append(calls, g.startRead(i, g.nextReadKind()))
		}
	}
	// No owner is left for a hedged read.
	g.queried = g.upOwners
	return calls
}

// startRead marks replica i as being read, which withdraws its earlier vote, and returns the call
// to send.
func (g *getCore) startRead(i int, kind callKind) getCall {
	c := &g.replicas[i]
	c.mayWithhold = kind == readFull && g.allowsWithholding(c)
	c.state, c.full, c.sentAt = stateReading, kind == readFull, g.now
	call := g.newCall(i, kind)
	call.mayWithhold = c.mayWithhold
	// Only the first read may return a stub, so that each later full read makes progress.
	call.allowStub, g.allowStub = g.allowStub, false
	return call
}

// newCall returns a call to replica i. The call includes the member's index, because getOp sends
// the call without the lock, while the replicas slice may be reallocated.
func (g *getCore) newCall(i int, kind callKind) getCall {
	c := &g.replicas[i]
	owner := int32(noMember)
	if c.isFallback {
		owner = g.replicas[c.slot].member
	}
	return getCall{replica: int32(i), member: c.member, owner: owner, kind: kind, at: g.now}
}

// timerDelay returns the time until the read's next timed action, which is a hedged read, the end
// of failureGracePeriod, or the deadline.
func (g *getCore) timerDelay() time.Duration {
	remaining := g.deadline - g.now
	if g.hasLargeObject() {
		remaining = g.untilNextStall()
	}
	if g.partial {
		remaining = min(remaining, g.untilNextSilence()) // mayStopEarly depends on the time.
	}
	switch {
	case g.failing:
		return g.respondBy - g.now
	// The next owner is queried when the earlier ones take longer than usual.
	case g.queried < g.upOwners:
		return min(remaining, g.hedgeDelay())
	case !g.hasFallbackLeft():
		return remaining
	}
	// All owners that are up have been queried, so wake up when the first of them becomes
	// unresponsive.
	for i := range g.route.owners {
		if s := g.summarizeSlot(i); s.awaitsOwner && s.fallback == stateIdle {
			remaining = min(remaining, max(g.unresponsiveAt(i)-g.now, minHedgeDelay))
		}
	}
	return remaining
}

// hedgeDelay returns how long to wait for the pending calls before the next owner is also queried.
// That is the p95 latency of the slowest pending replica, or the p95 latency of the next owner if
// that is lower.
//
// For example, n1 usually replies within 40 ms, and n2, which has not been queried, within 3 ms.
// After 3 ms without a reply, the read also queries n2, which will probably reply first.
func (g *getCore) hedgeDelay() time.Duration {
	var delay time.Duration
	for i := range g.replicas {
		if s := g.replicas[i].state; s == stateReading || s == stateRepairing {
			delay = max(delay, g.peers[g.replicas[i].member].p95Latency())
		}
	}
	return max(min(delay, g.peers[g.replicas[g.queried].member].p95Latency()), minHedgeDelay)
}

// replaceUnresponsiveOwner appends a read of a fallback node for the first unresponsive owner that
// has none. It is called after all owners that are up have been queried. It replaces only one
// owner, and the timer fires again if another one needs a fallback too.
func (g *getCore) replaceUnresponsiveOwner(calls []getCall) []getCall {
	for i := range g.route.owners {
		s := g.summarizeSlot(i)
		if s.awaitsOwner && s.fallback == stateIdle && g.now >= g.unresponsiveAt(i) && g.hasFallbackLeft() {
			return g.queryFallback(calls, i)
		}
	}
	return calls
}

// unresponsiveAt returns the time at which the owner in slot i counts as unresponsive. With the
// defaults, a paused process is replaced 250 ms after its reply was due. An owner that shows signs
// of life, such as one with a slow disk, gets up to half of the request's timeout.
func (g *getCore) unresponsiveAt(i int) time.Duration {
	c := &g.replicas[i]
	lastHeard := g.route.lastHeardFrom(int(c.member), g.now)

	silentAt := max(c.sentAt, lastHeard) + g.fallbackAfter
	hungAt := c.sentAt + max(g.fallbackAfter, g.options.Timeout/2)
	return min(silentAt, hungAt) + g.route.view.RoundTripTo(int(c.member))
}

// pendingReads returns the member and the start time of each read that has had no reply yet.
func (g *getCore) pendingReads() (calls []getCall) {
	for _, c := range g.replicas {
		if c.state == stateReading {
			calls = append(calls, getCall{member: c.member, at: c.sentAt})
		}
	}
	return calls
}
