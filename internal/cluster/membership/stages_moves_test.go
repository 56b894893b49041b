package membership

import (
	"cartwheel/internal/cluster"
	"cartwheel/ring"
)

// stageState is the state of all nodes and messages in the model. Equal states behave identically.
type stageState struct {
	newest uint8    // index of the latest decided ring in ringSequence.versions
	at     [6]uint8 // index of each node's ring

	// These members have reported the respective condition for the newest ring. Members report
	// independently, so a report may be stale when the rules evaluate it.
	drained, copied, clean nodeSet

	stored nodeSet // nodes that have the value on disk

	write               modelRequest
	sent, queued, acked nodeSet // replicas for which the write is in the network, in the store's queue, or acknowledged
	read                modelRequest
	notFound            nodeSet // replicas that have responded to the read without the value

	hint   modelRequest // state is a hint state, and ring is the ring of the delivery in flight
	hintTo nodeSet      // recipients that have not yet stored the hint
	hinted nodeSet      // next owners for which a hint on the coordinator counts
}

// modelRequest is the state of a coordinator's request, and the ring under which it started.
type modelRequest struct{ state, ring uint8 }

const (
	notStarted   = iota
	inFlight     // the client is waiting
	acknowledged // the client has its response, but replication continues
	finished
)

const (
	noHint = iota
	hintKept
	hintSent
)

// addSuccessors adds all states that can follow m.
func (s *stageSearch) addSuccessors(m stageState) {
	if s.mayAdvance(&m) {
		next := m
		next.newest++
		next.drained, next.copied, next.clean = 0, 0, 0
		s.add(next, "ring NEWEST is decided", 0, 0)
	}
	for i := range s.names {
		s.adoptNextRing(m, i)
		s.copyPartition(m, i)
		s.cleanUpMisplaced(m, i)
		s.serveWrite(m, i)
		s.serveRead(m, i)
	}
	s.coordinateWrite(m)
	s.coordinateRead(m)
	s.deliverHint(m)
}

// adoptNextRing lets member i adopt the successor of its ring.
func (s *stageSearch) adoptNextRing(m stageState, i int) {
	if m.at[i] < m.newest && s.versions[m.at[i]+1].members.has(i) {
		m.at[i]++
		s.add(m, "WHO has ring RING now", i, 0)
	}
}

// copyPartition lets a next owner copy from the current owners. A real node copies from them one
// after the other. An owner can only gain data over time, so copying from all of them at once is
// the worst case.
func (s *stageSearch) copyPartition(m stageState, i int) {
	now := &s.versions[m.newest]
	if now.doc.Stage != ring.StageCopying || !now.otherOwners.has(i) || m.copied.has(i) || !s.copyCounts(&m, i) {
		return
	}
	from := now.readOwners & now.members
	switch {
	case s.omitted == copiesFromOne:
		from &= -from // only the first owner
	case s.omitted == onlyNewOwnersCopy && now.readOwners.has(i):
		from = 0
	}
	if m.stored&from != 0 {
		m.stored |= 1 << i
	}
	m.copied |= 1 << i
	s.add(m, "WHO has copied what the present owners have", i, 0)
}

// copyCounts reports whether a copy that node i makes now counts as complete.
func (s *stageSearch) copyCounts(m *stageState, i int) bool {
	return s.omitted == copiesTooEarly && m.at[i] == m.newest || s.allDrained(m)
}

// cleanUpMisplaced lets a former owner send its record to the owners and delete it. This requires
// that all members have the same ring.
func (s *stageSearch) cleanUpMisplaced(m stageState, i int) {
	now := &s.versions[m.newest]
	if now.otherOwners != 0 || !now.members.has(i) || !m.stored.has(i) || now.readOwners.has(i) || s.nodesWithNewest(&m)&now.members != now.members {
		return
	}
	if s.omitted != dropsWithoutComparing {
		m.stored |= now.owners()
	}
	m.stored &^= 1 << i
	s.add(m, "WHO gives the owners its copy, and deletes it", i, 0)
}

// acceptsRequest reports whether node i serves a request that the node from has started under the
// given ring. Node i first fetches that ring if it is newer.
func (s *stageSearch) acceptsRequest(m *stageState, i, from int, version uint8) bool {
	if m.at[i] < version {
		if !s.versions[version].members.has(i) {
			return false
		}
		m.at[i] = version
	}
	member := s.versions[m.at[i]].members.has(from) || s.omitted == servesRemoved
	return member && m.at[i]-version <= 1
}

// coordinateWrite lets the write's coordinator start the write, store a hint, acknowledge the
// write, or finish it.
func (s *stageSearch) coordinateWrite(m stageState) {
	i := s.writer
	by := &s.versions[m.at[i]]
	switch m.write.state {
	case notStarted:
		if by.members.has(i) {
			m.write, m.sent = modelRequest{inFlight, m.at[i]}, by.readOwners|by.otherOwners
			s.add(m, "WHO begins the write, by ring RING", i, 0)
		}
	case inFlight:
		by = &s.versions[m.write.ring]
		if hasQuorum(m.acked, by.readOwners, s.w) && (by.otherOwners == 0 || hasQuorum(m.acked|m.hinted, by.otherOwners, s.w)) {
			next := m
			next.write.state = acknowledged
			s.add(next, "WHO acknowledges the write", i, 0)
		}
		mayKeep := !by.left.has(i) || s.omitted == leftMemberKeepsHints
		mayKeep = mayKeep && (!s.ownHint || by.doc.Stage == ring.StageCopying)
		if s.hintFor >= 0 && m.hint.state == noHint && (by.readOwners | by.otherOwners).has(s.hintFor) && mayKeep {
			m.hint.state = hintKept
			if s.ownHint && s.omitted != ownHintCountsTwice {
				m.hinted |= 1 << s.hintFor
			} else {
				m.acked |= 1 << s.hintFor
			}
			s.add(m, "WHO keeps a hint for WHOM", i, s.hintFor)
		}
	case acknowledged:
		m.write.state = finished
		s.add(m, "WHO has ended the write", i, 0)
	}
}

// serveWrite lets an owner add the write to its store's queue, or commit the queued write.
func (s *stageSearch) serveWrite(m stageState, i int) {
	if next := m; m.sent.has(i) && s.acceptsRequest(&next, i, s.writer, m.write.ring) {
		next.sent &^= 1 << i
		next.queued |= 1 << i
		s.add(next, "WHO puts the write into its store's queue", i, 0)
	}
	if m.queued.has(i) {
		m.queued &^= 1 << i
		m.stored |= 1 << i
		if m.write.state < finished {
			m.acked |= 1 << i
		}
		s.add(m, "WHO has stored the write", i, 0)
	}
}

// coordinateRead lets the read start after the write was acknowledged.
func (s *stageSearch) coordinateRead(m stageState) {
	if s.reader >= 0 && m.read.state == notStarted && m.write.state >= acknowledged && s.versions[m.at[s.reader]].members.has(s.reader) {
		m.read = modelRequest{inFlight, m.at[s.reader]}
		s.add(m, "WHO begins the read, by ring RING", s.reader, 0)
	}
}

// serveRead lets an owner respond that it lacks the value. A response with the value makes the read
// correct, so the search omits that case.
func (s *stageSearch) serveRead(m stageState, i int) {
	if m.read.state != inFlight || !s.versions[m.read.ring].readOwners.has(i) || m.notFound.has(i) || m.stored.has(i) {
		return
	}
	if s.acceptsRequest(&m, i, s.reader, m.read.ring) {
		m.notFound |= 1 << i
		s.add(m, "WHO responds to the read without the value", i, 0)
	}
}

// deliverHint lets the write's coordinator send its hint to the recipients under its current ring.
// The coordinator deletes the hint when all recipients have it and the ring is unchanged.
func (s *stageSearch) deliverHint(m stageState) {
	i := s.writer
	switch m.hint.state {
	case hintKept:
		m.hint = modelRequest{hintSent, m.at[i]}
		if m.hintTo = s.versions[m.at[i]].owners(); m.hintTo.has(s.hintFor) {
			m.hintTo = 1 << s.hintFor
		}
		s.add(m, "WHO sends the hint, by ring RING", i, 0)
	case hintSent:
		for to := range s.names {
			if next := m; m.hintTo.has(to) && s.acceptsRequest(&next, to, i, m.hint.ring) {
				next.hintTo &^= 1 << to
				next.stored |= 1 << to
				s.add(next, "WHO has stored the hint", to, 0)
			}
		}
		next := m
		next.hint, next.hintTo = modelRequest{state: hintKept}, 0
		if m.hintTo == 0 && m.at[i] == m.hint.ring {
			next.hint.state = noHint
			s.add(next, "WHO deletes the hint", i, 0)
			return
		}
		s.add(next, "WHO keeps the hint for another time", i, 0)
	}
}

// updateReports records what the members can now report for the newest ring. The rules may evaluate
// those reports much later.
func (s *stageSearch) updateReports(m *stageState) {
	now := &s.versions[m.newest]
	for i := range s.names {
		if m.at[i] == m.newest && !s.hasOldRequests(m, i) {
			m.drained |= 1 << i
		}
	}
	all := s.allDrained(m) || s.omitted == cleanTooEarly && now.otherOwners == 0
	for i := range s.names {
		if m.at[i] != m.newest {
			continue
		}
		misplaced := m.stored.has(i) && !(now.readOwners | now.otherOwners).has(i)
		hint := now.left.has(i) && i == s.writer && m.hint.state != noHint
		if misplaced || hint {
			continue // An older report that the node was clean stays visible.
		}
		m.clean |= 1 << i
		if all && !now.otherOwners.has(i) {
			m.copied |= 1 << i // The node has nothing to copy.
		}
	}
}

// hasOldRequests reports whether node i has work in flight that started under an older ring.
func (s *stageSearch) hasOldRequests(m *stageState, i int) bool {
	var open cluster.InFlight
	if i == s.writer && (m.write.state == inFlight || m.write.state == acknowledged) {
		open.Begin(s.versions[m.write.ring].doc.Version)
	}
	if i == s.writer && m.hint.state == hintSent {
		open.Begin(s.versions[m.hint.ring].doc.Version)
	}
	if i == s.reader && m.read.state == inFlight {
		open.Begin(s.versions[m.read.ring].doc.Version)
	}
	return !open.Drained(s.versions[m.newest].doc.Version) || m.queued.has(i) && s.omitted != drainsWithoutQueue
}
