package register

import (
	"math/bits"

	"cartwheel/vclock"
)

// progress is how far a recovery, a membership change or a round of reaping has come.
type progress struct {
	stage  uint8
	done   set   // the nodes that have finished the stage
	number uint8 // the highest round so far, or the short ballot of the tombstone
	with   set   // the owners with which the recovery has started, or the runs for which reaping waits
}

// take returns the first of the nodes that has not finished the stage. After the last node, the next stage starts.
func (p *progress) take(nodes set) int {
	n := bits.TrailingZeros8(uint8(nodes &^ p.done))
	if p.done |= 1 << n; p.done == nodes {
		p.stage, p.done = p.stage+1, 0
	}
	return n
}

// These are the stages of the recovery of node a.
const (
	diskIntact = iota
	askingForRounds
	raisingFloors
	copyingFromOwners
	aboutToVote
	recovered
)

func (w *world) isRecovering(n int) bool {
	return n == nodeA && w.recovery.stage != diskIntact && w.recovery.stage != recovered
}

// advanceRecovery has node a lose its disk, or return to the disk with which it has started, and then recover.
func (m *model) advanceRecovery(w world) {
	views := w.ringViews()
	p, others := &w.recovery, m.placements[views[len(views)-1]].owners&^setOf(nodeA)
	if w.isRecovering(nodeA) && p.with != others { // A new ring restarts the recovery.
		*p = progress{stage: askingForRounds, with: others}
	}
	n, text := 0, "a votes again"
	switch p.stage {
	case diskIntact:
		m.loseDisk(w, others)
		return
	case askingForRounds:
		n, text = p.take(others), "a asks %n for its highest round"
		if p.number = max(p.number, w.stores[n].highest); p.stage == raisingFloors {
			p.number = narrow(NextFloor(uint64(max(p.number, w.stores[nodeA].highest)), modelTime))
			if m.without != ownFloor {
				w.stores[nodeA].raiseFloor(uint64(p.number))
			}
			if m.without == othersFloors {
				p.stage = copyingFromOwners
			}
		}
	case raisingFloors:
		n, text = p.take(others), "%n raises its floor"
		w.stores[n].raiseFloor(uint64(p.number))
	case copyingFromOwners:
		n, text = p.take(others), "a copies %s from %n"
		if m.accept(&w, nodeA, w.stores[n].state); m.without == recoverFromAll {
			p.stage = aboutToVote
		}
		p.number = 0
	case aboutToVote:
		*p = progress{stage: recovered}
	case recovered:
		return
	}
	if m.coarseRecovery && (p.done != 0 || p.stage == raisingFloors || p.stage == aboutToVote) {
		m.advanceRecovery(w)
	} else {
		m.emit(&w, text, 0, n, w.stores[n].state)
	}
}

func (m *model) loseDisk(w world, others set) {
	w.recovery = progress{stage: askingForRounds, with: others}
	switch m.without {
	case recoverBeforeVoting:
		w.recovery = progress{stage: recovered}
	case anyFloor:
		w.recovery.stage = copyingFromOwners
	}
	w.abandonReaping()
	for _, w.stores[nodeA] = range [...]store{{}, m.firstStores[nodeA]} {
		m.restart(&w, nodeA)
		m.emit(&w, "a loses its disk, and restarts with %s", 0, 0, w.stores[nodeA].state)
	}
}

// ringView is the ring under which a try runs.
type ringView uint8

const (
	oldRing ringView = iota
	jointRing
	newRing
	placementCount
)

const firstOwners set = 0b111

type placement struct {
	Quorum
	owners set
	isMet  [1 << maxNodes]bool // Quorum.IsMet for each set of votes
}

func newPlacement(current, other set) placement {
	p := placement{Quorum: Quorum{current.members(), other.members()}, owners: current | other}
	for votes := range p.isMet {
		p.isMet[votes] = p.IsMet(set(votes).has)
	}
	return p
}

// quorum returns the placement whose quorum a step needs. Without the given rule, that step ignores the next owners.
func (m *model) quorum(ring ringView, joint rule) *placement {
	if ring == jointRing && m.without == joint {
		ring = oldRing
	}
	return &m.placements[ring]
}

// These are the stages of a membership change.
const (
	unchanged = iota
	someHaveJointRing
	nextOwnersCopy
	nextOwnersRaiseFloors
	someHaveNewRing
	allHaveNewRing
)

var ringViewsByStage = [...][]ringView{{oldRing}, {oldRing, jointRing}, {jointRing}, {jointRing}, {jointRing, newRing}, {newRing}}

// ringViews returns the rings under which a try may start.
func (w *world) ringViews() []ringView { return ringViewsByStage[w.change.stage] }

func (m *model) advanceChange(w world) {
	switch p := &w.change; p.stage {
	case unchanged:
		p.stage++
		w.abandonReaping()
		m.emit(&w, "the membership change starts", 0, 0, 0)
	case someHaveJointRing, someHaveNewRing:
		for i := range w.runs {
			if r := &w.runs[i]; r.isActive() && r.ring == w.ringViews()[0] && m.without != drainOldRing {
				*r = run{phase: ended}
			}
		}
		p.stage++
		m.emit(&w, "all members have drained the previous ring", 0, 0, 0)
	case nextOwnersCopy:
		from := p.take(firstOwners &^ m.forceRemoved)
		p.number = max(p.number, w.stores[from].highest)
		for n := range m.nodes {
			if m.nextOwners.has(n) {
				m.accept(&w, n, w.stores[from].state)
			}
		}
		if m.without == copyFromAll {
			p.stage, p.done = nextOwnersRaiseFloors, 0
		}
		m.emit(&w, "the next owners copy %s from %n", 0, from, w.stores[from].state)
	case nextOwnersRaiseFloors:
		for n := range m.nodes {
			if m.nextOwners.has(n) && m.without != nextOwnersFloors {
				w.stores[n].raiseFloor(NextFloor(uint64(max(p.number, w.stores[n].highest)), modelTime))
			}
		}
		*p = progress{stage: someHaveNewRing}
		m.emit(&w, "the next owners raise their floors, and the new ring appears", 0, 0, 0)
	}
}

// These are the stages of reaping.
const (
	verifying = iota
	awaitingGrace
	dropping
)

// abandonReaping ends a round of reaping that has not yet decided to drop the tombstone.
func (w *world) abandonReaping() {
	if w.reaping.stage != dropping {
		w.reaping = progress{}
	}
}

// advanceReaping has all owners verify a tombstone, waits for the grace period, and has each owner drop the tombstone.
func (m *model) advanceReaping(w *world) {
	if w.reaping.stage == awaitingGrace {
		m.endGracePeriod(*w)
		return
	}
	for n := range 3 {
		if w.reaping.done.has(n) || w.isRecovering(n) || w.stores[n].state == 0 {
			continue
		}
		next, state := *w, w.stores[n].state
		p := &next.reaping
		_, replica := m.load(&w.stores[n])
		if p.number != 0 && p.number != shortBallot(replica.Ballot) {
			continue
		}
		p.number, p.done = shortBallot(replica.Ballot), p.done|1<<n
		switch {
		case p.stage == dropping:
			m.drop(&next.stores[n])
			m.emit(&next, "%n drops %s", 0, n, state)
		case w.change.stage == unchanged && m.state(state).Value == nil && (replica.IsClean() || m.without == reapOnlyClean):
			if p.done == firstOwners {
				p.stage, p.done = awaitingGrace, 0
				for i := range w.runs {
					if w.runs[i].isActive() {
						p.with |= 1 << i
					}
				}
			}
			m.emit(&next, "%n verifies the tombstone %s", 0, n, state)
		}
	}
}

// endGracePeriod ends the runs and the messages that are older than the verification. A run that is between two tries has
// no hold on the grace period, but KeepUntil outlasts it.
func (m *model) endGracePeriod(w world) {
	for i := range w.runs {
		if r := &w.runs[i]; w.reaping.with.has(i) && r.isActive() {
			if *r = r.in(backingOff); m.without != keepTombstoneForRetries {
				*r = run{phase: ended}
			}
		}
	}
	sent := w.sent
	clear(w.sent[:])
	for _, state := range sent {
		if shortBallot(m.ballot(state)) >= w.reaping.number || m.without == gracePeriod {
			w.send(state)
		}
	}
	w.reaping = progress{stage: dropping, number: w.reaping.number}
	m.emit(&w, "the grace period ends", 0, 0, 0)
}

// restore backs up a value that all owners have, and writes it to a cluster that knows nothing else of the key.
func (m *model) restore(w world) {
	saved := w.stores[nodeA].state
	isSettled := w.stores[nodeB].state == saved && w.stores[nodeC].state == saved
	if w.recovery.stage == recovered || !isSettled || saved == m.firstState {
		return
	}

	request := Request{Kind: Put, ID: vclock.RequestID{maxRequests + 1}, Stamp: modelTime.UnixMilli(), Value: *m.state(saved).Value}
	next, _ := State{}.Next(StartOfRound(uint64(w.highestRound())+1), []*Request{&request}, modelTime)
	switch m.without {
	case restoreForgetsStamps:
		next.table.leftStamp = 0
	case restoreForgetsVersions:
		next.table.leftVersion = 0
	}

	restored := m.intern(next)
	clear(w.sent[:])
	for _, n := range firstOwners.members() {
		m.endRunsAt(&w, n)
		w.stores[n] = store{}
		m.accept(&w, n, restored)
	}
	w.recovery.stage = recovered
	m.emit(&w, "a restore creates %s in an empty cluster", 0, 0, restored)
}
