package membership

import (
	"cartwheel/internal/cluster"
	"cartwheel/ring"
)

// scene is all that matters of the nodes and of the messages between them: two equal scenes go on alike.
type scene struct {
	newest uint8    // version that was decided last, as an index of the road's stops
	at     [6]uint8 // version that each node has

	// Members that have reported this of the newest ring. They report one after the other, so a report may be old when
	// the rule looks at it.
	drained, copied, clean set

	stored set // who has the value on its disk

	write               request
	sent, queued, acked set // the write's messages on their way, those in a store's queue, and who counts as having it
	read                request
	without             set // who has answered the read that it has no value

	hint   request // its state is one of the hint's; its ring is that of the batch under way
	hintTo set     // who has not taken that batch yet
	hinted set     // next owners that a hint of the coordinator stands for
}

// request is what a coordinator has begun, and under which ring.
type request struct{ state, ring uint8 }

const (
	notYet   = iota
	underWay // the client waits
	answered // the client has its answer, the rest goes on
	ended
)

const (
	noHint = iota
	hintKept
	hintSent
)

// moves adds all scenes that can follow this one.
func (s *stageSearch) moves(m scene) {
	if s.may(&m) {
		next := m
		next.newest++
		next.drained, next.copied, next.clean = 0, 0, 0
		s.add(next, "ring NEWEST is decided", 0, 0)
	}
	for i := range s.names {
		s.learn(m, i)
		s.copies(m, i)
		s.handsOver(m, i)
		s.serveWrite(m, i)
		s.serveRead(m, i)
	}
	s.coordinateWrite(m)
	s.coordinateRead(m)
	s.deliverHint(m)
}

// learn lets a member take the ring that follows its own.
func (s *stageSearch) learn(m scene, i int) {
	if m.at[i] < m.newest && s.stops[m.at[i]+1].members.has(i) {
		m.at[i]++
		s.add(m, "WHO has ring RING now", i, 0)
	}
}

// copies lets a next owner get what the present ones have. In truth it hears them one after the other, in any order; the
// later it hears one, the more that one has, so all at once is the worst case.
func (s *stageSearch) copies(m scene, i int) {
	now := &s.stops[m.newest]
	if now.doc.Stage != ring.StageCopying || !now.also.has(i) || m.copied.has(i) || !s.allHave(&m, i) {
		return
	}
	from := now.ask & now.members
	switch {
	case s.wrong == copiesFromOne:
		from &= -from // the first one
	case s.wrong == onlyNewOwnersCopy && now.ask.has(i):
		from = 0
	}
	if m.stored&from != 0 {
		m.stored |= 1 << i
	}
	m.copied |= 1 << i
	s.add(m, "WHO has copied what the present owners have", i, 0)
}

// allHave reports whether what a node copies counts.
func (s *stageSearch) allHave(m *scene, i int) bool {
	return s.wrong == copiesTooEarly && m.at[i] == m.newest || s.allDrained(m)
}

// handsOver lets a node that owns the key no longer give its copy to the owners, and delete it. It does that when all members
// have the same ring.
func (s *stageSearch) handsOver(m scene, i int) {
	now := &s.stops[m.newest]
	if now.also != 0 || !now.members.has(i) || !m.stored.has(i) || now.ask.has(i) || s.have(&m)&now.members != now.members {
		return
	}
	if s.wrong != dropsWithoutComparing {
		m.stored |= now.owners()
	}
	m.stored &^= 1 << i
	s.add(m, "WHO gives the owners its copy, and deletes it", i, 0)
}

// takes reports whether a node serves a request that another one has begun. It fetches a newer ring first.
func (s *stageSearch) takes(m *scene, i, from int, version uint8) bool {
	if m.at[i] < version {
		if !s.stops[version].members.has(i) {
			return false
		}
		m.at[i] = version
	}
	member := s.stops[m.at[i]].members.has(from) || s.wrong == servesRemoved
	return member && m.at[i]-version <= 1
}

// coordinateWrite lets the writer's coordinator begin the write, answer the client, and end.
func (s *stageSearch) coordinateWrite(m scene) {
	i := s.writer
	by := &s.stops[m.at[i]]
	switch m.write.state {
	case notYet:
		if by.members.has(i) {
			m.write, m.sent = request{underWay, m.at[i]}, by.ask|by.also
			s.add(m, "WHO begins the write, by ring RING", i, 0)
		}
	case underWay:
		by = &s.stops[m.write.ring]
		if enough(m.acked, by.ask, s.w) && (by.also == 0 || enough(m.acked|m.hinted, by.also, s.w)) {
			next := m
			next.write.state = answered
			s.add(next, "WHO acknowledges the write", i, 0)
		}
		mayKeep := !by.left.has(i) || s.wrong == hintsAtWhoLeft
		mayKeep = mayKeep && (!s.ownHint || by.doc.Stage == ring.StageCopying)
		if s.hintFor >= 0 && m.hint.state == noHint && (by.ask | by.also).has(s.hintFor) && mayKeep {
			m.hint.state = hintKept
			if s.ownHint && s.wrong != ownHintCountsTwice {
				m.hinted |= 1 << s.hintFor
			} else {
				m.acked |= 1 << s.hintFor
			}
			s.add(m, "WHO keeps a hint for WHOM", i, s.hintFor)
		}
	case answered:
		m.write.state = ended
		s.add(m, "WHO has ended the write", i, 0)
	}
}

// serveWrite lets an owner take the write into its store's queue, and the store write it.
func (s *stageSearch) serveWrite(m scene, i int) {
	if next := m; m.sent.has(i) && s.takes(&next, i, s.writer, m.write.ring) {
		next.sent &^= 1 << i
		next.queued |= 1 << i
		s.add(next, "WHO puts the write into its store's queue", i, 0)
	}
	if m.queued.has(i) {
		m.queued &^= 1 << i
		m.stored |= 1 << i
		if m.write.state < ended {
			m.acked |= 1 << i
		}
		s.add(m, "WHO has stored the write", i, 0)
	}
}

// coordinateRead lets the read begin after the write was acknowledged.
func (s *stageSearch) coordinateRead(m scene) {
	if s.reader >= 0 && m.read.state == notYet && m.write.state >= answered && s.stops[m.at[s.reader]].members.has(s.reader) {
		m.read = request{underWay, m.at[s.reader]}
		s.add(m, "WHO begins the read, by ring RING", s.reader, 0)
	}
}

// serveRead lets an owner answer that it does not have the value. Any other answer makes the read a good one: nothing more
// can go wrong then, so the search leaves that out.
func (s *stageSearch) serveRead(m scene, i int) {
	if m.read.state != underWay || !s.stops[m.read.ring].ask.has(i) || m.without.has(i) || m.stored.has(i) {
		return
	}
	if s.takes(&m, i, s.reader, m.read.ring) {
		m.without |= 1 << i
		s.add(m, "WHO answers the read: it has nothing", i, 0)
	}
}

// deliverHint lets the writer's coordinator, which has the hint, send it to whom it belongs by its ring, and delete it when
// these have it and the ring is still the same.
func (s *stageSearch) deliverHint(m scene) {
	i := s.writer
	switch m.hint.state {
	case hintKept:
		m.hint = request{hintSent, m.at[i]}
		if m.hintTo = s.stops[m.at[i]].owners(); m.hintTo.has(s.hintFor) {
			m.hintTo = 1 << s.hintFor
		}
		s.add(m, "WHO sends the hint, by ring RING", i, 0)
	case hintSent:
		for to := range s.names {
			if next := m; m.hintTo.has(to) && s.takes(&next, to, i, m.hint.ring) {
				next.hintTo &^= 1 << to
				next.stored |= 1 << to
				s.add(next, "WHO has stored the hint", to, 0)
			}
		}
		next := m
		next.hint, next.hintTo = request{state: hintKept}, 0
		if m.hintTo == 0 && m.at[i] == m.hint.ring {
			next.hint.state = noHint
			s.add(next, "WHO deletes the hint", i, 0)
			return
		}
		s.add(next, "WHO keeps the hint for another time", i, 0)
	}
}

// report notes what members can say of the newest ring now. The rule may look at it much later.
func (s *stageSearch) report(m *scene) {
	now := &s.stops[m.newest]
	for i := range s.names {
		if m.at[i] == m.newest && !s.busy(m, i) {
			m.drained |= 1 << i
		}
	}
	all := s.allDrained(m) || s.wrong == cleanTooEarly && now.also == 0
	for i := range s.names {
		if m.at[i] != m.newest {
			continue
		}
		stray := m.stored.has(i) && !(now.ask | now.also).has(i)
		hint := now.left.has(i) && i == s.writer && m.hint.state != noHint
		if stray || hint {
			continue // an older report, in which it was clean, may be all that is known
		}
		m.clean |= 1 << i
		if all && !now.also.has(i) {
			m.copied |= 1 << i // there is nothing that it needs
		}
	}
}

// busy reports whether something is under way at a node that began under an older ring.
func (s *stageSearch) busy(m *scene, i int) bool {
	var open cluster.UnderWay
	if i == s.writer && (m.write.state == underWay || m.write.state == answered) {
		open.Begin(s.stops[m.write.ring].doc.Version)
	}
	if i == s.writer && m.hint.state == hintSent {
		open.Begin(s.stops[m.hint.ring].doc.Version)
	}
	if i == s.reader && m.read.state == underWay {
		open.Begin(s.stops[m.read.ring].doc.Version)
	}
	return !open.Drained(s.stops[m.newest].doc.Version) || m.queued.has(i) && s.wrong != drainsWithoutQueue
}
