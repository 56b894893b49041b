package paxos

import (
	"cmp"
	"slices"
	"testing"
)

const (
	acceptors = 3
	ballots   = 3
)

// modelState is one state of the exhaustive search. Messages are never removed from it, so each can
// arrive late, twice or never. The proposer of a ballot may be another node, or the same node after
// a restart. Ballots count from 1 here, and 0 means none.
type modelState struct {
	nodes    [acceptors]acceptorState // sorted, because the nodes are interchangeable
	proposed [ballots + 1]uint8
}

// acceptorState is an acceptor together with the responses that it has sent. A value is represented
// by the ballot whose proposer wanted it.
type acceptorState struct {
	promised, accepted uint8
	// by ballot: 1 + the accepted ballot that the promise reported, or 0 without a promise
	promises    [ballots + 1]uint8
	acceptedSet uint8 // bit set of the ballots that it has accepted
}

// rules are the parts of the protocol that the search tests. Each planted bug replaces one of them.
type rules struct {
	ballot        func(uint8) Ballot
	prepare       func(*Acceptor, Ballot) bool
	accept        func(*Acceptor, Ballot, []byte) bool
	choose        func([]byte, []Acceptor) []byte
	majority      int
	losesPromises bool // a restarted acceptor loses its promise, but not its accepted value
}

func correctRules() rules {
	ballot := func(b uint8) Ballot { return Ballot{Round: uint64(b)} }
	return rules{ballot, (*Acceptor).Prepare, (*Acceptor).Accept, Choose, Majority(acceptors), false}
}

// acceptor returns an Acceptor that has promised one ballot and accepted the value of another.
func (w *modelState) acceptor(r rules, promised, accepted uint8) Acceptor {
	a := Acceptor{Promised: r.ballot(promised)}
	if accepted > 0 {
		a.Accepted, a.Value = r.ballot(accepted), values[w.proposed[accepted]]
	}
	return a
}

var values = [ballots + 1][]byte{nil, {1}, {2}, {3}}

// visitSuccessors calls visit with each state that can follow w.
func (w modelState) visitSuccessors(r rules, visit func(modelState)) {
	for i, n := range w.nodes {
		for b := uint8(1); b <= ballots; b++ {
			// The ballot's prepare message arrives, possibly as a duplicate.
			after, a := n, w.acceptor(r, n.promised, n.accepted)
			if r.prepare(&a, r.ballot(b)) {
				after.promised = b
				if n.promises[b] == 0 {
					after.promises[b] = 1 + n.accepted
				}
				visit(w.withNode(i, after))
			}
			// The ballot's accept message arrives, possibly as a duplicate.
			after, a = n, w.acceptor(r, n.promised, n.accepted)
			if w.proposed[b] != 0 && r.accept(&a, r.ballot(b), values[w.proposed[b]]) {
				after.accepted, after.acceptedSet = b, n.acceptedSet|1<<b
				if a.Promised == r.ballot(b) {
					after.promised = b
				}
				visit(w.withNode(i, after))
			}
		}
		if r.losesPromises {
			n.promised = 0
			visit(w.withNode(i, n))
		}
	}
	for b := uint8(1); b <= ballots; b++ {
		if w.proposed[b] == 0 {
			w.propose(r, b, visit)
		}
	}
}

// propose visits the states in which the proposer of ballot b starts phase 2, for each majority of
// promises.
func (w modelState) propose(r rules, b uint8, visit func(modelState)) {
	for set := range 1 << acceptors {
		var promised []Acceptor
		for i, n := range w.nodes {
			if set>>i&1 == 1 && n.promises[b] > 0 {
				promised = append(promised, w.acceptor(r, b, n.promises[b]-1))
			}
		}
		if len(promised) == r.majority {
			after := w
			after.proposed[b] = r.choose(values[b], promised)[0]
			visit(after)
		}
	}
}

// withNode returns w with the state of node i replaced by n.
func (w modelState) withNode(i int, n acceptorState) modelState {
	w.nodes[i] = n
	slices.SortFunc(w.nodes[:], func(a, b acceptorState) int {
		return cmp.Or(cmp.Compare(a.promised, b.promised), cmp.Compare(a.accepted, b.accepted), cmp.Compare(a.acceptedSet, b.acceptedSet), slices.Compare(a.promises[:], b.promises[:]))
	})
	return w
}

// hasConflictingDecisions reports whether majorities have accepted two different values, each in
// one ballot.
func (w *modelState) hasConflictingDecisions(majority int) bool {
	decided := uint8(0)
	for b := uint8(1); b <= ballots; b++ {
		acceptedBy := 0
		for _, n := range w.nodes {
			acceptedBy += int(n.acceptedSet >> b & 1)
		}
		if acceptedBy < majority {
			continue
		}
		if decided != 0 && decided != w.proposed[b] {
			return true
		}
		decided = w.proposed[b]
	}
	return false
}

// search visits all reachable states, and stops early if it finds conflicting decisions.
func search(r rules) (states int, broken bool) {
	seen := map[modelState]bool{{}: true}
	todo := []modelState{{}}
	for len(todo) > 0 && !broken {
		w := todo[0] // breadth first, to find the shortest path to a violation
		todo = todo[1:]
		w.visitSuccessors(r, func(after modelState) {
			if !seen[after] {
				seen[after] = true
				todo = append(todo, after)
				broken = broken || after.hasConflictingDecisions(r.majority)
			}
		})
	}
	return len(seen), broken
}

func TestOneValueIsDecided(t *testing.T) {
	states, broken := search(correctRules())
	t.Logf("%d states", states)
	if broken || states < 10_000 {
		t.Errorf("two values were decided, or too little was tried: %d states", states)
	}
}

// Each rule is necessary: without it, the search finds conflicting decisions.
func TestSearchFindsMissingRules(t *testing.T) {
	for name, plant := range map[string]func(*rules){
		"two proposals have one ballot": func(r *rules) {
			r.ballot = func(b uint8) Ballot { return Ballot{Round: uint64(min(b, 2))} }
		},
		"accepts in a ballot below its promise": func(r *rules) {
			r.accept = func(a *Acceptor, b Ballot, value []byte) bool {
				a.Accepted, a.Value = b, value
				return true
			}
		},
		"promises a ballot below its promise": func(r *rules) {
			r.prepare = func(a *Acceptor, b Ballot) bool { a.Promised = b; return true }
		},
		"the proposer takes its own value": func(r *rules) {
			r.choose = func(want []byte, _ []Acceptor) []byte { return want }
		},
		"the proposer takes any accepted value": func(r *rules) {
			r.choose = func(want []byte, promised []Acceptor) []byte {
				for _, a := range promised {
					if a.Value != nil {
						return a.Value
					}
				}
				return want
			}
		},
		"one of three decides":                         func(r *rules) { r.majority = 1 },
		"a promise is not durable before the response": func(r *rules) { r.losesPromises = true },
	} {
		t.Run(name, func(t *testing.T) {
			r := correctRules()
			plant(&r)
			states, broken := search(r)
			t.Logf("%d states", states)
			if !broken {
				t.Error("the search did not find the planted bug")
			}
		})
	}
}

func TestBallots(t *testing.T) {
	b := Ballot{}
	for range 3 {
		next, other := b.Next(), b.Next()
		if next.Compare(b) <= 0 || next == other {
			t.Errorf("%v and %v after %v", next, other, b)
		}
		b = next
	}
}
