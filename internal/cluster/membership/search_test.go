package membership

import (
	"fmt"
	"slices"
	"strconv"
	"testing"
	"time"

	"cartwheel/ring"
)

// TestAgreementSearch goes through what three nodes can do that form rings of two: any two such rings share a member.
// Every message may be lost or late, a proposal may be answered again and again, and a process may die at any moment: then
// it knows what its disk has. The bounds below keep it short; larger ones find nothing more.
//
//test:heavy
func TestAgreementSearch(t *testing.T) {
	s := search{t: t, seen: map[string]bool{}}
	s.add(start(), -1, "")
	for at := 0; at < len(s.moments); at++ {
		for i := range 3 {
			s.process(at, i)
		}
		for ring := range s.moments[at].rings {
			s.serveProposal(at, ring)
		}
	}
	if !slices.ContainsFunc(s.moments, func(m moment) bool { return m.decided != "" }) {
		t.Error("no ring was ever decided")
	}
	t.Logf("%d states", len(s.moments))
}

const (
	maxRings   = 2 // that are proposed in one history
	maxCrashes = 1
	maxGreets  = 1 // under way at once
)

// moment is a state of the three nodes and their network.
type moment struct {
	nodes   [3]process
	rings   int            // proposed so far
	sent    [maxRings]sent // by the order in which they were proposed
	crashes int
	decided string // the first ring that was decided
}

// process is one node.
type process struct {
	agreed   agreement
	promised *proposal // on its disk
	greets   greets
	collects bool           // it waits for the promise to its proposal
	saves    *ring.Document // that it takes: others may ask it meanwhile
}

// restarted returns the next process, which knows what is on the disk.
func (p process) restarted() process {
	return process{promised: p.promised, agreed: agreement{self: p.agreed.self, expect: 2, document: p.agreed.document, promise: p.promised}}
}

// greets is a greeting under way.
type greets struct {
	to     int // 0: none, else the node's number and 1
	given  int
	answer *hello
}

// sent is a proposal in the network, and whether the answer to it is there as well.
type sent struct {
	proposal *proposal
	granted  bool
}

func start() (m moment) {
	for i := range m.nodes {
		m.nodes[i].agreed = agreement{self: selfAt(i).UUID, expect: 2}
	}
	return m
}

// greets returns how many greetings are under way.
func (m *moment) greets() (n int) {
	for _, p := range m.nodes {
		if p.greets.to != 0 {
			n++
		}
	}
	return n
}

func greetingOf(i int) nodeInfo { return nodeInfo{Self: selfAt(i), Life: 1, Expect: 2} }

// with returns node i as the rules see it, having heard those.
func (m *moment) with(i int, heard ...int) *bootstrapState {
	f := newBootstrapState(greetingOf(i), nil, nil)
	f.agreement = m.nodes[i].agreed
	for _, j := range heard {
		f.candidates.recordHello(hello{From: greetingOf(j)}, searchTime)
	}
	return &f
}

var searchTime = time.Unix(1, 0)

// search is the states that were found, and how.
type search struct {
	t       *testing.T
	seen    map[string]bool
	moments []moment
	from    []int
	moves   []func() string
}

func (s *search) add(m moment, from int, move string, args ...any) {
	key := m.key()
	if s.seen[key] {
		return
	}
	s.seen[key] = true
	s.moments, s.from, s.moves = append(s.moments, m), append(s.from, from), append(s.moves, func() string { return fmt.Sprintf(move, args...) })
}

// decide lets node i take a ring, and fails the test if there is another one.
func (s *search) decide(m moment, from, i int, doc ring.Document) {
	m.nodes[i].agreed.recordDecision(doc)
	m.nodes[i].collects, m.nodes[i].saves = false, nil
	if m.decided == "" {
		m.decided = doc.Cluster
	}
	if m.decided != doc.Cluster {
		var story string
		for at := from; at > 0; at = s.from[at] {
			story = s.moves[at]() + "\n" + story
		}
		s.t.Fatalf("two rings of two of three nodes:\n%snode %d takes %s beside %s", story, i, doc.Cluster, m.decided)
	}
	s.add(m, from, "node %d takes %s", i, doc.Cluster)
}

// process adds what node i can do by itself.
func (s *search) process(at, i int) {
	m := s.moments[at]
	p := m.nodes[i]
	if m.crashes < maxCrashes {
		next := m
		next.crashes++
		next.nodes[i] = p.restarted()
		s.add(next, at, "node %d dies and starts again", i)
	}
	switch {
	case p.agreed.document != nil:
	case p.saves != nil:
		s.decide(m, at, i, *p.saves)
	case p.collects:
		s.collect(at, i)
	case p.greets.to != 0:
		s.greet(at, i)
	default:
		for j := range 3 {
			if j == i {
				continue
			}
			s.propose(at, i, j)
			if m.greets() < maxGreets {
				next := m
				next.nodes[i].greets = greets{to: j + 1, given: p.agreed.promiseCount}
				s.add(next, at, "node %d greets %d", i, j)
			}
		}
	}
}

// greet goes on with a greeting.
func (s *search) greet(at, i int) {
	m := s.moments[at]
	g := m.nodes[i].greets
	next := m
	next.nodes[i].greets = greets{}
	s.add(next, at, "node %d waits no longer for %d", i, g.to-1)
	if g.answer == nil {
		h := m.with(g.to - 1).buildHello(searchTime)
		next.nodes[i].greets = greets{g.to, g.given, &h}
		s.add(next, at, "node %d answers the greeting of %d", g.to-1, i)
		return
	}
	f := m.with(i)
	found, err := f.handleHelloResponse("", *g.answer, g.given, searchTime)
	next.nodes[i].agreed = f.agreement
	switch {
	case err != nil: // it is not in the ring that the other one has
		next.nodes[i] = m.nodes[i].restarted()
		s.add(next, at, "node %d ends, as it is no member, and is started again", i)
	case found != nil:
		next.nodes[i].saves = found
		s.add(next, at, "node %d learns of %s from %d", i, found.Cluster, g.to-1)
	default:
		s.add(next, at, "node %d hears the answer of %d", i, g.to-1)
	}
}

// propose lets node i propose a ring with j, if that is its turn.
func (s *search) propose(at, i, j int) {
	next := s.moments[at]
	if next.rings == maxRings {
		return
	}
	f := next.with(i, j)
	blank := ring.Document{Cluster: fmt.Sprintf("ring-%d-of-%d-and-%d", next.rings, i, j), Version: 1, Partitions: 1, N: 1, Tokens: 1}
	p, _ := f.nextProposal(blank, searchTime)
	next.nodes[i].agreed = f.agreement
	if p != nil {
		next.nodes[i].collects = true
		if p.Document.Cluster == blank.Cluster {
			next.sent[next.rings].proposal = p
			next.rings++
		}
	}
	s.add(next, at, "node %d, which hears %d, proposes %s", i, j, ringOf(p))
}

// collect ends the wait for a promise.
func (s *search) collect(at, i int) {
	m := s.moments[at]
	next := m
	next.nodes[i].collects = false
	s.add(next, at, "node %d waits no longer for a promise", i)
	for _, sent := range m.sent {
		if sent.granted && sent.proposal == m.nodes[i].agreed.proposal {
			next = m
			next.nodes[i].saves = &sent.proposal.Document
			s.add(next, at, "node %d has all promises", i)
		}
	}
}

// serveProposal lets the member that was asked answer a proposal, at any time after it was sent.
func (s *search) serveProposal(at, ring int) {
	m := s.moments[at]
	p := m.sent[ring].proposal
	for j := range 3 {
		n := &m.nodes[j]
		if n.agreed.self == p.Proposer || !isMember(&p.Document, n.agreed.self) || n.agreed.checkProposal(*p) != "" {
			continue
		}
		if n.agreed.document == nil {
			n.agreed.recordPromise(*p)
			n.promised = p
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

// key names a state: two with the same go on alike.
func (m *moment) key() string {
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
		add(is(n.agreed.document != nil), ringOf(n.agreed.promise), ringOf(n.promised), ringOf(n.agreed.proposal), is(n.collects), is(n.saves != nil))
		g := n.greets
		add(strconv.Itoa(g.to), is(g.given == n.agreed.promiseCount), is(g.answer != nil))
		if g.answer != nil {
			add(g.answer.Proposal, is(g.answer.Document != nil))
		}
	}
	return string(key)
}
