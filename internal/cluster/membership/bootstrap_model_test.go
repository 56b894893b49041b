package membership

import (
	"fmt"
	"slices"
	"strconv"
	"testing"
	"time"

	"cartwheel/internal/testkit/longtest"
	"cartwheel/ring"
)

// TestBootstrapModelCheck explores all executions of three nodes that bootstrap with --expect 2,
// where any two rings would share a member. Any message may be lost or delayed, a proposal may be
// delivered repeatedly, and a process may crash at any time and keep only its saved state. The
// bounds below keep the search short, and larger bounds find nothing more.
func TestBootstrapModelCheck(t *testing.T) {
	longtest.Heavy(t)
	s := bootstrapSearch{t: t, seen: map[string]bool{}}
	s.add(initialModelState(), -1, "")
	for at := 0; at < len(s.states); at++ {
		for i := range 3 {
			s.addNodeSteps(at, i)
		}
		for ring := range s.states[at].rings {
			s.addPromiseSteps(at, ring)
		}
	}
	if !slices.ContainsFunc(s.states, func(m modelState) bool { return m.decided != "" }) {
		t.Error("no ring was ever decided")
	}
	t.Logf("%d states", len(s.states))
}

const (
	maxRings   = 2 // proposed rings per execution
	maxCrashes = 1
	maxHellos  = 1 // hellos in flight at once
)

// modelState is one state of the three nodes and their network.
type modelState struct {
	nodes   [3]modelNode
	rings   int                    // number of rings proposed so far
	sent    [maxRings]sentProposal // in the order of their proposal
	crashes int
	decided string // cluster UUID of the earliest decided ring
}

// modelNode is the state of one node.
type modelNode struct {
	agreement    agreement
	savedPromise *proposal
	hello        pendingHello
	collecting   bool           // waiting for the promise for its proposal
	adopting     *ring.Document // a ring that it is about to save; it still serves requests meanwhile
}

// restarted returns the node's state after a crash, which keeps only what was saved.
func (p modelNode) restarted() modelNode {
	return modelNode{savedPromise: p.savedPromise, agreement: agreement{self: p.agreement.self, expect: 2, document: p.agreement.document, promise: p.savedPromise}}
}

// pendingHello is a hello request in flight.
type pendingHello struct {
	to           int // the recipient's index plus 1, or 0 if there is no request
	promiseCount int
	response     *hello
}

// sentProposal is a proposal in the network. granted means that a promise for it is in the network
// too.
type sentProposal struct {
	proposal *proposal
	granted  bool
}

func initialModelState() (m modelState) {
	for i := range m.nodes {
		m.nodes[i].agreement = agreement{self: nodeIdentity(i).UUID, expect: 2}
	}
	return m
}

// countHellos returns the number of hellos in flight.
func (m *modelState) countHellos() (n int) {
	for _, p := range m.nodes {
		if p.hello.to != 0 {
			n++
		}
	}
	return n
}

func nodeInfoOf(i int) nodeInfo { return nodeInfo{Self: nodeIdentity(i), Incarnation: 1, Expect: 2} }

// bootstrapStateOf returns the real bootstrapState of node i after contact with the given nodes.
func (m *modelState) bootstrapStateOf(i int, heard ...int) *bootstrapState {
	f := newBootstrapState(nodeInfoOf(i), nil, nil)
	f.agreement = m.nodes[i].agreement
	for _, j := range heard {
		f.candidates.recordHello(hello{From: nodeInfoOf(j)}, searchTime)
	}
	return &f
}

var searchTime = time.Unix(1, 0)

// bootstrapSearch is a breadth-first search. It holds the states found so far, and the step that
// led to each.
type bootstrapSearch struct {
	t      *testing.T
	seen   map[string]bool
	states []modelState
	from   []int
	moves  []func() string
}

func (s *bootstrapSearch) add(m modelState, from int, move string, args ...any) {
	key := m.key()
	if s.seen[key] {
		return
	}
	s.seen[key] = true
	s.states, s.from, s.moves = append(s.states, m), append(s.from, from), append(s.moves, func() string { return fmt.Sprintf(move, args...) })
}

// addAdoptStep adds the state in which node i has saved doc. It fails the test if another ring was
// already decided.
func (s *bootstrapSearch) addAdoptStep(m modelState, from, i int, doc ring.Document) {
	m.nodes[i].agreement.recordDecision(doc)
	m.nodes[i].collecting, m.nodes[i].adopting = false, nil
	if m.decided == "" {
		m.decided = doc.Cluster
	}
	if m.decided != doc.Cluster {
		var trace string
		for at := from; at > 0; at = s.from[at] {
			trace = s.moves[at]() + "\n" + trace
		}
		s.t.Fatalf("two rings of two of three nodes:\n%snode %d takes %s beside %s", trace, i, doc.Cluster, m.decided)
	}
	s.add(m, from, "node %d takes %s", i, doc.Cluster)
}

// addNodeSteps adds the states that node i can reach with one step of its own.
func (s *bootstrapSearch) addNodeSteps(at, i int) {
	m := s.states[at]
	p := m.nodes[i]
	if m.crashes < maxCrashes {
		next := m
		next.crashes++
		next.nodes[i] = p.restarted()
		s.add(next, at, "node %d dies and starts again", i)
	}
	switch {
	case p.agreement.document != nil:
	case p.adopting != nil:
		s.addAdoptStep(m, at, i, *p.adopting)
	case p.collecting:
		s.addCollectSteps(at, i)
	case p.hello.to != 0:
		s.addHelloSteps(at, i)
	default:
		for j := range 3 {
			if j == i {
				continue
			}
			s.addProposeStep(at, i, j)
			if m.countHellos() < maxHellos {
				next := m
				next.nodes[i].hello = pendingHello{to: j + 1, promiseCount: p.agreement.promiseCount}
				s.add(next, at, "node %d sends a hello to %d", i, j)
			}
		}
	}
}

// addHelloSteps adds the states in which the hello of node i times out, is served, or completes.
func (s *bootstrapSearch) addHelloSteps(at, i int) {
	m := s.states[at]
	g := m.nodes[i].hello
	next := m
	next.nodes[i].hello = pendingHello{}
	s.add(next, at, "node %d waits no longer for %d", i, g.to-1)
	if g.response == nil {
		h := m.bootstrapStateOf(g.to-1).buildHello(searchTime, 0)
		next.nodes[i].hello = pendingHello{g.to, g.promiseCount, &h}
		s.add(next, at, "node %d responds to the hello of %d", g.to-1, i)
		return
	}
	f := m.bootstrapStateOf(i)
	found, err := f.handleHelloResponse("", *g.response, g.promiseCount, searchTime)
	next.nodes[i].agreement = f.agreement
	switch {
	case err != nil: // Node i is not a member of the other node's ring.
		next.nodes[i] = m.nodes[i].restarted()
		s.add(next, at, "node %d ends, as it is no member, and is started again", i)
	case found != nil:
		next.nodes[i].adopting = found
		s.add(next, at, "node %d learns of %s from %d", i, found.Cluster, g.to-1)
	default:
		s.add(next, at, "node %d receives the response of %d", i, g.to-1)
	}
}

// addProposeStep adds the state in which node i has contact with node j, and proposes a ring if the
// rules allow it.
func (s *bootstrapSearch) addProposeStep(at, i, j int) {
	next := s.states[at]
	if next.rings == maxRings {
		return
	}
	f := next.bootstrapStateOf(i, j)
	blank := ring.Document{Cluster: fmt.Sprintf("ring-%d-of-%d-and-%d", next.rings, i, j), Version: 1, Partitions: 1, N: 1, Tokens: 1}
	p, _ := f.nextProposal(blank, searchTime)
	next.nodes[i].agreement = f.agreement
	if p != nil {
		next.nodes[i].collecting = true
		if p.Document.Cluster == blank.Cluster {
			next.sent[next.rings].proposal = p
			next.rings++
		}
	}
	s.add(next, at, "node %d, which has contact with %d, proposes %s", i, j, ringOf(p))
}

// addCollectSteps adds the states in which node i receives its promise or times out.
func (s *bootstrapSearch) addCollectSteps(at, i int) {
	m := s.states[at]
	next := m
	next.nodes[i].collecting = false
	s.add(next, at, "node %d waits no longer for a promise", i)
	for _, sent := range m.sent {
		if sent.granted && sent.proposal == m.nodes[i].agreement.proposal {
			next = m
			next.nodes[i].adopting = &sent.proposal.Document
			s.add(next, at, "node %d has all promises", i)
		}
	}
}

// addPromiseSteps adds the state in which a proposal is granted. That can happen at any time after
// it was sent.
func (s *bootstrapSearch) addPromiseSteps(at, ring int) {
	m := s.states[at]
	p := m.sent[ring].proposal
	for j := range 3 {
		n := &m.nodes[j]
		if n.agreement.self == p.Proposer || !isMember(&p.Document, n.agreement.self) || n.agreement.checkProposal(*p) != "" {
			continue
		}
		if n.agreement.document == nil {
			n.agreement.recordPromise(*p)
			n.savedPromise = p
		}
		m.sent[ring].granted = true
		s.add(m, at, "node %d promises to take %s", j, ringOf(p))
	}
}

func ringOf(p *proposal) string {
	if p == nil {
		return "nothing"
	}
	return p.Document.Cluster
}

// key identifies a state. States with the same key behave identically.
func (m *modelState) key() string {
	key := make([]byte, 0, 256)
	add := func(words ...string) {
		for _, w := range words {
			key = append(append(key, w...), ' ')
		}
	}
	is := func(b bool) string { return strconv.FormatBool(b) }
	add(strconv.Itoa(m.crashes), strconv.Itoa(m.rings), m.decided)
	for _, s := range m.sent {
		add(is(s.granted))
	}
	for _, n := range m.nodes {
		add(is(n.agreement.document != nil), ringOf(n.agreement.promise), ringOf(n.savedPromise), ringOf(n.agreement.proposal), is(n.collecting), is(n.adopting != nil))
		g := n.hello
		add(strconv.Itoa(g.to), is(g.promiseCount == n.agreement.promiseCount), is(g.response != nil))
		if g.response != nil {
			add(g.response.Proposal, is(g.response.Document != nil))
		}
	}
	return string(key)
}
