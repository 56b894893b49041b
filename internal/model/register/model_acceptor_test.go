package register

// store is the compact form of one node's Acceptor, and of its record of the key.
type store struct {
	state                   stateID
	promised                uint8
	floor, dropped, highest uint8
	holder                  bool
	hasRecord               bool // a record with the state 0 is the placeholder
}

func narrow(round uint64) uint8 {
	if round >= 1<<5 {
		panic("the scenario has too many rounds")
	}
	return uint8(round)
}

func (s *store) acceptor() Acceptor {
	return Acceptor{Floor: uint64(s.floor), Dropped: uint64(s.dropped), Highest: uint64(s.highest)}
}

func (s *store) setAcceptor(a Acceptor) {
	s.floor, s.dropped, s.highest = narrow(a.Floor), narrow(a.Dropped), narrow(a.Highest)
}

func (s *store) setRecord(r Replica, state stateID) {
	s.state, s.promised, s.holder, s.hasRecord = state, narrow(r.Promised), r.Holder, true
}

func (s *store) raiseFloor(round uint64) {
	a := s.acceptor()
	a.RaiseFloor(round)
	s.setAcceptor(a)
}

func (m *model) load(s *store) (Acceptor, Replica) {
	a := s.acceptor()
	if !s.hasRecord {
		return a, a.Missing()
	}
	return a, Replica{Ballot: m.ballot(s.state), Promised: uint64(s.promised), Holder: s.holder}
}

// prepare reports whether node n promises the round.
func (m *model) prepare(w *world, n int, round uint8) bool {
	if w.isRecovering(n) {
		return false
	}
	s := &w.stores[n]
	a, r := m.load(s)
	if m.without == promiseOnce && a.PromiseFor(r) == uint64(round) {
		return true
	}
	r, promised := a.Prepare(r, uint64(round))
	if promised && (s.hasRecord || m.without != placeholderKeepsPromise) {
		s.setAcceptor(a)
		s.setRecord(r, s.state)
	}
	return promised
}

// accept passes a state to node n, and reports whether the node votes for it.
func (m *model) accept(w *world, n int, state stateID) bool {
	s := &w.stores[n]
	a, r := m.load(s)
	r, stored := a.Accept(r, m.ballot(state), w.isRecovering(n) && m.without != uncleanDuringRecovery)
	if stored {
		s.setAcceptor(a)
		s.setRecord(r, state)
	}
	return !w.isRecovering(n) && r.VotesFor(m.ballot(state))
}

// acceptOwn passes a proposal to the store of its proposer, and reports whether the proposal may be sent.
func (m *model) acceptOwn(w *world, n int, state stateID, held Ballot) bool {
	s := &w.stores[n]
	a, r := m.load(s)
	if m.without == checkHeld {
		held = 0
	}
	r, ok := a.Propose(r, m.ballot(state), held)
	if ok {
		s.setAcceptor(a)
		s.setRecord(r, state)
	}
	return ok
}

// restart ends the runs of node n, and has a new process read the node's record.
func (m *model) restart(w *world, n int) {
	m.endRunsAt(w, n)
	if s := &w.stores[n]; s.state != 0 && m.without != restartEndsHolding {
		const oldRun, newRun = 1, 2
		a, r := m.load(s)
		s.setRecord(a.ReplicaOf(r.Record(m.state(s.state).Object(), oldRun), newRun), s.state)
	}
}

func (m *model) drop(s *store) {
	a, r := m.load(s)
	switch {
	case m.without == dropKeepsPromise && r.Ballot != 0, m.without == dropKeepsPlaceholderPromise && r.Ballot == 0:
	case m.without == dropKeepsLaterPromise:
		a.Drop(Replica{Promised: r.Ballot.Round()})
	default:
		a.Drop(r)
	}
	*s = store{}
	s.setAcceptor(a)
}

// spread delivers a proposal or a placeholder to a node, or reaps a placeholder. It allows more than repair and reaping do:
// a placeholder may appear and vanish at any time.
func (m *model) spread(w *world) {
	for n := range m.nodes {
		for _, state := range w.sent {
			if m.ballot(state) > m.ballot(w.stores[n].state) {
				next := *w
				m.accept(&next, n, state)
				m.emit(&next, "%s reaches %n", 0, n, state)
			}
		}
		if !m.placeholders.has(n) || w.stores[n].state != 0 {
			continue
		}
		next := *w
		if s := &next.stores[n]; s.hasRecord {
			m.drop(s)
			m.emit(&next, "%n reaps its placeholder", 0, n, 0)
		} else {
			a, r := m.load(s)
			if r, _ = a.Accept(r, BallotOf(Placeholder()), w.isRecovering(n)); m.without == placeholderInheritsPromise {
				r.Promised = 0
			}
			s.setRecord(r, 0)
			m.emit(&next, "a placeholder reaches %n", 0, n, 0)
		}
	}
}

// useOtherKeys changes the store-wide promises of a node, as the recovery and the reaping of other keys do.
func (m *model) useOtherKeys(w *world) {
	for n := range m.nodes {
		if !(m.otherKeys &^ w.otherKeys).has(n) {
			continue
		}
		for _, round := range [...]uint64{1, uint64(w.highestRound()) + 1} {
			next := *w
			next.otherKeys |= 1 << n
			next.stores[n].raiseFloor(round)
			if m.without == floorOnlyRises {
				next.stores[n].floor = narrow(round)
			}
			if next.stores[n] != w.stores[n] {
				m.emit(&next, "%n sets its floor for another key", 0, n, 0)
			}

			a := w.stores[n].acceptor()
			other, _ := a.Prepare(Replica{}, round)
			if a.Drop(other); m.without == droppedOnlyRises {
				a.Dropped = other.Promised
			}
			if next.stores[n].setAcceptor(a); next.stores[n] != w.stores[n] {
				m.emit(&next, "%n drops another key", 0, n, 0)
			}
		}
	}
}

func (w *world) highestRound() (round uint8) {
	for i := range w.stores {
		round = max(round, w.stores[i].highest)
	}
	return round
}
