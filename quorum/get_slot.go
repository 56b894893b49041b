package quorum

import "slices"

// readSlot summarizes the replies for one slot of a read, which come from the owner and from its
// fallback nodes.
//
// For example, n2 is unresponsive, and its fallback n4 has been queried but has not replied. Then
// owner and fallback are both stateReading, and fallbackTried and awaitsOwner are true.
type readSlot struct {
	owner         replicaState
	fallback      replicaState // the best state among the slot's fallback nodes, or stateIdle
	fallbackTried bool         // a fallback node has been queried for this slot
	awaitsOwner   bool         // the owner is up, and has neither replied nor failed
}

// ownerReplied reports whether the owner has replied with either the key or "not found".
func (s *readSlot) ownerReplied() bool { return s.owner == stateFound || s.owner == stateNotFound }

// summarizeSlot returns the combined state of owner i and its fallback nodes.
func (g *getCore) summarizeSlot(i int) readSlot {
	c := &g.replicas[i]
	s := readSlot{owner: c.state}
	s.awaitsOwner = !s.ownerReplied() && s.owner != stateFailed && !c.down
	for j := len(g.route.owners); j < len(g.replicas); j++ {
		c := &g.replicas[j]
		if int(c.slot) != i {
			continue
		}
		s.fallbackTried = true
		// The slot may have used several fallback nodes, and the best reply counts.
		if c.state.fallbackPrecedence() > s.fallback.fallbackPrecedence() {
			s.fallback = c.state
		}
	}
	return s
}

// fallbackPrecedence ranks the states of a slot's fallback nodes. The state with the highest rank
// represents the slot.
func (s replicaState) fallbackPrecedence() int {
	switch s {
	case stateFound:
		return 3
	case stateNotFound:
		return 2
	case stateReading:
		return 1
	}
	return 0
}

// countVotes returns the tally of the read's slots. A replica has no vote while its full read or
// its repair is pending. An owner's reply takes precedence over a fallback's reply, except that an
// owner's "not found" never hides the value in a hint.
//
//	owner            fallback      the slot counts as
//	found            any           a value
//	not found        found         a value: of the owner with notfound_ok, otherwise of the fallback
//	awaited          found         a value of the fallback, which the owner may still take over
//	failed or down   found         a value of the fallback
//	not found        any other     missing
//	awaited          not found     open, or missing once another slot has a value
//	failed or down   not found     missing on the fallback
//	awaited          any other     open
//	failed or down   pending       open, but only a fallback can fill it
//	failed or down   not queried   the same if a fallback is left, otherwise failed
func (g *getCore) countVotes() readTally {
	t := readTally{
		slots: len(g.route.owners), quorums: g.quorums,
		notFoundOK: g.options.NotFoundOK, basicQuorum: g.options.BasicQuorum,
	}
	// The read has not started, so all slots are open.
	if len(g.replicas) == 0 {
		return t
	}
	empty := 0 // slots whose fallback has no hint and whose owner is awaited
	nextFallback := g.fallbacksUsed
	for i := range g.route.owners {
		s := g.summarizeSlot(i)
		switch {
		case s.owner == stateFound, s.owner == stateNotFound && s.fallback == stateFound && t.notFoundOK:
			t.values++
		case s.fallback == stateFound:
			t.values++
			t.fallbackValues++
			if s.awaitsOwner {
				t.awaitedOwners++
			}
		case s.owner == stateNotFound:
			t.missing++
		case s.fallback == stateNotFound && s.awaitsOwner:
			empty++
		case s.fallback == stateNotFound:
			t.missing++
			t.fallbackMissing++
		case s.awaitsOwner:
		case s.fallback == stateReading:
			t.openFallbackOnly++
		default:
			// nextFallback advances from slot to slot, because a fallback node can fill only one
			// slot.
			if nextFallback = g.route.nextFallback(nextFallback, noMember); g.options.Sloppy && nextFallback < len(g.route.fallbacks) {
				t.openFallbackOnly++
				nextFallback++
			} else {
				t.failed++
			}
		}
	}
	if t.values > 0 && t.notFoundOK {
		// A fallback's "not found" counts only if another slot has a value. Otherwise it says
		// nothing about the key, and its slot stays open.
		t.missing += empty
		t.fallbackMissing += empty
		t.awaitedOwners += empty
	}
	return t
}

// countZones returns the outcome of the majorities that LevelEachQuorum needs. Only the replies of owners count.
func (g *getCore) countZones() (shortfall, outcome) {
	groups, _ := g.route.zoneGroups()
	return tallyZones(groups, "R", func(owner int) outcome {
		s := g.summarizeSlot(slices.IndexFunc(g.replicas, func(c readReplica) bool { return int(c.member) == owner }))
		if s.awaitsOwner {
			return quorumPending
		}
		return finalVote(s.ownerReplied())
	})
}

// hasReplyOf reports whether the owner has replied.
func (g *getCore) hasReplyOf(owner int) bool {
	return slices.ContainsFunc(g.replicas, func(c readReplica) bool {
		return int(c.member) == owner && (c.state == stateFound || c.state == stateNotFound)
	})
}

// optimisticTally counts the slots as if every pending read will find the key. queryMoreReplicas
// contacts further replicas only if this tally does not meet the quorums, so a read with R=2
// initially queries two nodes and not three.
func (g *getCore) optimisticTally() readTally {
	t := readTally{
		slots: len(g.route.owners), quorums: g.quorums,
		notFoundOK: g.options.NotFoundOK, basicQuorum: g.options.BasicQuorum,
	}
	for i := range g.route.owners {
		s := g.summarizeSlot(i)
		hasFallback := s.fallback == stateFound || s.fallback == stateReading
		switch {
		case s.owner == stateFound, s.awaitsOwner && s.owner != stateIdle, s.owner == stateNotFound && hasFallback && t.notFoundOK:
			t.values++
		case hasFallback:
			t.values++
			t.fallbackValues++
		case s.owner == stateNotFound:
			t.missing++
		case s.fallback == stateNotFound:
			t.missing++
			t.fallbackMissing++
		}
	}
	return t
}
