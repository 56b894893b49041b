package register

import (
	"fmt"
	"hash/maphash"
	"slices"
	"strings"
)

// The files model*_test.go search all interleavings of a few requests for one key, and check that every history is
// linearizable. The steps call the real Acceptor, Replica, Quorum and State. They imitate only the order in which packages
// cas, storage and repair make those calls.
//
// Any message may be lost, because the search need not take its step. Any proposal may reach any node at any time and
// repeatedly, which stands for delays, duplicates and repair.
//
//	model_test.go            the state of the search, and the search itself
//	model_scenarios_test.go  the scenarios, the rules, and the tests
//	model_acceptor_test.go   the steps of a store
//	model_proposer_test.go   the steps of a request
//	model_faults_test.go     recovery, membership changes, reaping and restores
//	model_history_test.go    the specification

const (
	maxNodes     = 5
	maxAttempts  = 4
	maxRequests  = 4
	maxBatch     = 2
	maxProposals = 8
)

// A set has a bit for each node, attempt or request.
type set uint8

func (s set) has(i int) bool { return s>>i&1 == 1 }

func setOf(members ...int) (s set) {
	for _, i := range members {
		s |= 1 << i
	}
	return s
}

func (s set) members() (members []int) {
	for i := range 8 {
		if s.has(i) {
			members = append(members, i)
		}
	}
	return members
}

// world is one state of the search. It has no pointers and no padding, so it is cheap to copy and to hash.
type world struct {
	stores  [maxNodes]store
	runs    [maxAttempts]run
	sent    [maxProposals]stateID // the proposals that may still arrive, in descending order of their ids
	history historyID

	recovery, change, reaping progress
	crashed                   bool
	otherKeys                 set // the nodes on which another key has changed the store-wide promises
}

// interned gives each distinct value a small number, so that a world can refer to it.
type interned[ID ~uint16, K comparable, V any] struct {
	ids    map[K]ID
	values []V
}

func (t *interned[ID, K, V]) id(key K, create func() V) ID {
	id, ok := t.ids[key]
	if !ok {
		if t.ids == nil {
			t.ids = map[K]ID{}
		}
		if id = ID(len(t.values)); int(id) != len(t.values) {
			panic("the scenario has too many distinct values")
		}
		t.ids[key], t.values = id, append(t.values, create())
	}
	return id
}

// stateID identifies a State. 0 is the zero State.
type stateID uint16

// model is one search.
type model struct {
	*scenario
	without rule

	nodes      int
	placements [placementCount]placement
	states     interned[stateID, string, State]
	decisions  interned[decisionID, decisionKey, decision]
	histories  interned[historyID, history, valueSet]
	historyOf  []history // by id

	steps []step // the successors of the world that is being expanded
}

// step leads to a world. In its text, %a is the attempt, %n the node, %d the node as a number, and %s the state.
type step struct {
	world
	text          string
	attempt, node int
	state         stateID
}

func (m *model) emit(w *world, text string, attempt, node int, state stateID) {
	m.steps = append(m.steps, step{*w, text, attempt, node, state})
}

// intern returns the id of a state, which it passes through the stored format.
func (m *model) intern(s State) stateID {
	if s.Ballot == 0 {
		return m.states.id("", func() State { return State{} })
	}
	o := s.Object()
	return m.states.id(string(o.Append(nil)), func() State {
		decoded, err := StateOf(o)
		if err != nil {
			panic(err)
		}
		return decoded
	})
}

func (m *model) state(id stateID) *State  { return &m.states.values[id] }
func (m *model) ballot(id stateID) Ballot { return m.states.values[id].Ballot }

func (w *world) send(id stateID) {
	if slices.Contains(w.sent[:], id) {
		return
	}
	if w.sent[maxProposals-1] != 0 {
		panic("the scenario has too many proposals")
	}
	for i := range w.sent {
		if id > w.sent[i] {
			w.sent[i], id = id, w.sent[i]
		}
	}
}

// successors returns all steps from w. The result is valid until the next call.
func (m *model) successors(w *world) []step {
	m.steps = m.steps[:0]
	for i := range m.attempts {
		m.advanceAttempt(w, i)
	}
	m.spread(w)
	m.useOtherKeys(w)
	if m.losesDisk {
		m.advanceRecovery(*w)
	}
	if m.nextOwners != 0 {
		m.advanceChange(*w)
	}
	if m.reaps {
		m.advanceReaping(w)
	}
	if m.restores {
		m.restore(*w)
	}
	return m.steps
}

// origin says how the search has first reached a world.
type origin struct{ parent, step int32 }

// search visits all worlds of a scenario in breadth-first order, and returns their number. If it finds a violation, it
// stops and also returns a shortest trace.
func search(s *scenario, without rule) (worlds int, trace []string) {
	m := &model{scenario: s, without: without}
	first := m.firstWorld()
	// Only hashes are kept. Among ten million worlds, the chance of a collision is about 3 in a million.
	seed := maphash.MakeSeed()
	seen := map[uint64]struct{}{maphash.Comparable(seed, first): {}}
	origins := []origin{{}}
	var level, below []world
	level = append(level, first)
	for index := int32(0); len(level) > 0; level, below = below, level[:0] {
		for i := range level {
			steps := m.successors(&level[i])
			for j := range steps {
				w := &steps[j].world
				if seen[maphash.Comparable(seed, *w)] = struct{}{}; len(seen) == len(origins) {
					continue
				}
				origins, below = append(origins, origin{index, int32(j)}), append(below, *w)
				if violation := m.violation(w); violation != "" {
					return len(origins), append(m.replay(first, origins), violation)
				}
			}
			index++
		}
	}
	return len(origins), nil
}

// replay describes the steps from the first world to the last one in origins.
func (m *model) replay(w world, origins []origin) (trace []string) {
	var path []int32
	for at := int32(len(origins) - 1); at != 0; at = origins[at].parent {
		path = append(path, origins[at].step)
	}
	for _, index := range slices.Backward(path) {
		s := m.successors(&w)[index]
		w = s.world
		trace = append(trace, strings.NewReplacer(
			"%a", m.attemptName(s.attempt), "%n", nodeName(s.node), "%d", fmt.Sprint(s.node),
			"%s", fmt.Sprintf("%v (%v)", m.ballot(s.state), valueOf(m.state(s.state).Value)),
		).Replace(s.text))
	}
	return trace
}

func nodeName(n int) string { return string(rune('a' + n)) }

func (m *model) attemptName(i int) string {
	var names []string
	for _, r := range m.attempts[i].requests {
		names = append(names, m.requestName(r))
	}
	if n := m.attempts[i].node; n != anywhere {
		return strings.Join(names, "+") + " at " + nodeName(n)
	}
	return names[0]
}

func (m *model) requestName(r int) string { return fmt.Sprint(m.requests[r], r) }
