package membership

import (
	"errors"
	"strings"
	"testing"

	"cartwheel/internal/cluster"
	"cartwheel/ring"
)

// ringOfThree returns an initial ring of the nodes 1 to 3.
func ringOfThree(t testing.TB) ring.Document {
	return proposalOf(t, 1, 1, 2, 3).Document
}

// withNewWeight returns the successor of doc that starts to change the weight of the first member.
func withNewWeight(t testing.TB, doc ring.Document, weight int) ring.Document {
	t.Helper()
	next, err := doc.Begin(ring.Change{Place: map[string]ring.Place{doc.Members[0].UUID: {Weight: weight}}})
	if err != nil {
		t.Fatal(err)
	}
	return next
}

func TestChain(t *testing.T) {
	store := newStore()
	c, err := NewChain(store)
	if err != nil || c.Document() != nil {
		t.Fatalf("an empty store: %v, %v", c.Document(), err)
	}
	first := ringOfThree(t)
	second, other := withNewWeight(t, first, 2), withNewWeight(t, first, 3)
	third, _ := second.Advance()
	fourth, _ := third.Advance()
	for _, step := range []struct {
		name string
		doc  ring.Document
		news bool
		fail bool
		fork bool
	}{
		{"the first", first, true, false, false},
		{"the same again", first, false, false, false},
		{"another first one", func() ring.Document { d := first; d.N = 2; return d }(), false, true, true},
		{"of another cluster", ringOfThree(t), false, true, false},
		{"the next", second, true, false, false},
		{"its rival", other, false, true, true},
		{"an older one", first, false, true, false},
		{"the one after the next", fourth, true, false, false},
	} {
		changed, err := c.Adopt(step.doc)
		if changed != step.news || (err != nil) != step.fail || errors.Is(err, ErrFork) != step.fork {
			t.Errorf("%s: %v, %v", step.name, changed, err)
		}
	}
	store.saveErr = errors.New("no room")
	fifth, _ := fourth.Begin(ring.Change{})
	if changed, err := c.Adopt(fifth); changed || err == nil || c.Document().Version != 4 {
		t.Errorf("a ring that could not be saved is adopted: %v", err)
	}
	if again, err := NewChain(store); err != nil || again.Document().Hash() != fourth.Hash() {
		t.Errorf("a new process has %v, %v", again, err)
	}
}

func TestVoters(t *testing.T) {
	doc := ringOfThree(t)
	for _, c := range []struct {
		dead, left int
		joins      bool
		want       int
	}{{0, 0, false, 3}, {1, 0, false, 1}, {2, 0, false, 1}, {0, 1, false, 1}, {0, 0, true, 3}} {
		d := doc
		d.Members = append([]ring.Member{}, doc.Members...)
		for i := range c.dead {
			d.Members[i].Dead = true
		}
		if c.left > 0 {
			d.Members[0].Status = ring.StatusLeft
		}
		if c.joins {
			d.Members = append(d.Members, ring.Member{UUID: "a", Status: ring.StatusJoining})
		}
		if got := listVoters(d); len(got) != c.want {
			t.Errorf("%+v: voters %v", c, got)
		}
	}
}

// An acceptor grants no ballot of a proposer that has a different ring.
func TestApplyBallot(t *testing.T) {
	first := ringOfThree(t)
	second := withNewWeight(t, first, 2)
	step := ballotRequest{Version: 1, Parent: first.Hash(), Value: encodeRing(second)}
	step.Ballot = step.Ballot.Next()
	v, a := acceptorState{}.applyBallot(first, step)
	if !a.Granted || v.Parent != first.Hash() {
		t.Fatalf("the next ring: %+v", a)
	}
	if _, a := v.applyBallot(second, step); a.Granted || a.Document == nil {
		t.Errorf("what is decided already: %+v", a)
	}
	late := step
	late.Version, late.Parent = 2, second.Hash()
	if _, a := v.applyBallot(first, late); a.Granted {
		t.Error("a decision that comes after the next")
	}
	strange := step
	strange.Parent = second.Hash()
	if _, a := v.applyBallot(first, strange); a.Granted {
		t.Error("a decision in another chain")
	}
	strange = step
	strange.Value = encodeRing(first)
	if _, a := v.applyBallot(first, strange); a.Granted {
		t.Error("a ring that cannot follow")
	}
	third := ballotRequest{Version: 2, Parent: second.Hash(), Ballot: v.Acceptor.Promised}
	if next, a := v.applyBallot(second, third); !a.Granted || next.Acceptor.Value != nil {
		t.Errorf("the decision after that remembers the one before: %+v", a)
	}
}

func TestCheckAdmission(t *testing.T) {
	doc := ringOfThree(t)
	doc.Removed = []string{"gone"}
	doc.Members[2].Dead = true
	for _, c := range []struct {
		name string
		j    joiner
		want error
	}{
		{"a new one", joiner{Node: nodeIdentity(4)}, nil},
		{"a member", joiner{Node: nodeIdentity(1)}, nil},
		{"one that was removed", joiner{Node: cluster.Node{UUID: "gone", Name: "x"}}, ErrRemoved},
		{"a force-removed member", joiner{Node: nodeIdentity(3)}, ErrRemoved},
		{"a name in use", joiner{Node: cluster.Node{UUID: "new", Name: "n3", Weight: 1}}, ErrNameTaken},
		{"a name that it takes over", joiner{Node: cluster.Node{UUID: "new", Name: "n3", Weight: 1}, Replace: "n3"}, nil},
		{"a place under another name", joiner{Node: nodeIdentity(4), Replace: "n3"}, nil},
		{"a name in use, and another place", joiner{Node: cluster.Node{UUID: "new", Name: "n1", Weight: 1}, Replace: "n3"}, ErrNameTaken},
	} {
		if err := c.j.checkAdmission(&doc); !errors.Is(err, c.want) {
			t.Errorf("%s: %v, want %v", c.name, err, c.want)
		}
	}
	for _, j := range []joiner{{Node: nodeIdentity(4), Replace: "n9"}, {Node: cluster.Node{UUID: "new", Name: "n4"}}} {
		if err := j.checkAdmission(&doc); err == nil {
			t.Errorf("%+v may ask", j)
		}
	}
}

// The joining node wraps the refusal that a member sends, so the refusal must not start with the same words.
func TestUnknownMemberToReplace(t *testing.T) {
	doc := ringOfThree(t)
	err := joiner{Node: nodeIdentity(4), Replace: "n9"}.checkAdmission(&doc)
	if !errors.Is(err, ErrJoinRefused) || strings.Contains(err.Error(), ErrJoinRefused.Error()) {
		t.Errorf("got %v", err)
	}
}
