package membership

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"cartwheel/ring"
)

// These tests go through everything that can happen while the owners of a key change: one write, one read that begins after
// the write was acknowledged, and one change of the ring, message by message, in every order. No read may miss the write, and
// some member must have it on its disk at any time.
//
// Which ring comes next, who owns the key, and when the next ring may be decided are the real thing: ring.Document, ring.Ring,
// begin, follow and drained. The nodes are a small model (stages_moves_test.go). To see why a rule is there, read what happens
// without it: go test -v -run TestStagesNeedEachRule ./internal/cluster/membership

// flaw is a rule that is left out.
type flaw string

const (
	none                  flaw = ""
	dropsWithoutComparing flaw = "who owns a key no longer deletes its copy without giving it to the owners"
	drainsWithoutQueue    flaw = "a member says that it has drained while writes wait in its store's queue"
	copiesTooEarly        flaw = "what a member copies counts before all have drained"
	cleanTooEarly         flaw = "that a member has no strays counts before all have drained"
	hintsAtWhoLeft        flaw = "who has left still takes hints"
	servesRemoved         flaw = "members serve a node that was removed"
	onlyNewOwnersCopy     flaw = "only new owners copy"
	copiesFromOne         flaw = "a new owner copies from one owner only"
	ownHintCountsTwice    flaw = "the hint that a coordinator keeps for a next owner also counts among the present owners"
	noSwitching           flaw = "there is no stage between copying and the end"
)

// scenario is a change with a write and a read.
type scenario struct {
	name string
	changePlan
	writer  string // the node that coordinates the write
	reader  string // "" if nobody reads
	w, r    level
	hint    string // owner for whom the writer may keep a hint that counts
	ownHint bool   // that hint counts only among the next owners, while they copy
	long    bool   // it takes seconds
}

// level is how many owners must answer.
type level string

const (
	oneOwner  level = "one"
	quorum    level = "quorum"
	allOwners level = "all"
)

// enough reports whether so many of the owners have answered.
func enough(responses, owners set, l level) bool {
	need := map[level]int{oneOwner: 1, quorum: owners.size()/2 + 1, allOwners: owners.size()}
	return (responses & owners).size() >= need[l]
}

var (
	replaced     = changePlan{members: "a b c p q", join: "d", leave: "c", replace: true, owners: "a b c", next: "a b d"}
	replacedDead = changePlan{members: "a b c d p q", leave: "c", dead: "p", owners: "a b c", next: "a b d"}
	pair         = changePlan{members: "a c p q", join: "d", leave: "c", replace: true, n: 2, owners: "a c", next: "a d"}
	shrunk       = changePlan{members: "a b c", leave: "c", owners: "a b c", next: "a b"}
	grown        = changePlan{members: "a", join: "b", owners: "a", next: "a b"}
	single       = changePlan{members: "c p", join: "d", leave: "c", replace: true, n: 1, owners: "c", next: "d"}
	moved        = changePlan{members: "a b c", join: "d", owners: "a b c", next: "a b d"}
	holderLeaves = changePlan{members: "a c h", leave: "h", n: 2, owners: "a c", next: "a c"}
)

var scenarios = []scenario{
	{name: "one of three is replaced", changePlan: replaced, writer: "p", reader: "q", w: quorum, r: quorum},
	{name: "one of three is replaced, W=1", changePlan: replaced, writer: "p", reader: "q", w: oneOwner, r: allOwners, long: true},
	{name: "one of three is replaced, R=1", changePlan: replaced, writer: "p", reader: "q", w: allOwners, r: oneOwner, long: true},
	{name: "one of two is replaced, W=1", changePlan: pair, writer: "p", reader: "q", w: oneOwner, r: allOwners},
	{name: "one of two is replaced, R=1", changePlan: pair, writer: "p", reader: "q", w: allOwners, r: oneOwner},
	{name: "three members become two", changePlan: shrunk, writer: "c", reader: "a", w: oneOwner, r: allOwners},
	{name: "one member becomes two", changePlan: grown, writer: "a", reader: "b", w: oneOwner, r: allOwners},
	{name: "a fourth member joins", changePlan: moved, writer: "c", reader: "a", w: quorum, r: quorum},

	{name: "the writer is removed while it lives", changePlan: replacedDead, writer: "p", reader: "q", w: quorum, r: quorum},
	{name: "it is given up while the next owners copy", changePlan: pair.with(1, givenUp("p")), writer: "p", reader: "q", w: oneOwner, r: allOwners},
	{name: "it is given up while reads switch", changePlan: pair.with(2, givenUp("p")), writer: "p", reader: "q", w: oneOwner, r: allOwners},
	{name: "it is given up after that", changePlan: pair.with(3, givenUp("p")), writer: "p", reader: "q", w: oneOwner, r: allOwners},
	{name: "an owner is given up", changePlan: pair.with(1, givenUp("a")), writer: "p", reader: "q", w: allOwners, r: oneOwner},
	{name: "the change is cancelled", changePlan: pair.with(1, ring.Document.Cancel), writer: "p", reader: "q", w: oneOwner, r: allOwners},
	{name: "one of three is replaced, the writer given up", changePlan: replaced.with(1, givenUp("p")), writer: "p", reader: "q", w: quorum, r: quorum, long: true},
	{name: "one of three is replaced, the change cancelled", changePlan: replaced.with(1, ring.Document.Cancel), writer: "p", reader: "q", w: quorum, r: quorum, long: true},

	{name: "a hint for who leaves", changePlan: single, writer: "p", w: oneOwner, hint: "c"},
	{name: "a hint for who joins", changePlan: single, writer: "p", w: oneOwner, hint: "d"},
	{name: "a hint for who leaves, N=3", changePlan: replaced, writer: "p", w: oneOwner, hint: "c", long: true},
	{name: "a hint for who joins, N=3", changePlan: replaced, writer: "p", w: oneOwner, hint: "d", long: true},
	{name: "a hint that only the next owners count, the writer leaves", changePlan: shrunk, writer: "c", w: quorum, hint: "a", ownHint: true},
	{name: "a hint that only the next owners count, the writer stays", changePlan: shrunk, writer: "b", w: quorum, hint: "a", ownHint: true},
	{name: "a hint for the second member", changePlan: grown, writer: "a", w: quorum, hint: "b", ownHint: true},
	{name: "a hint for a joining owner, the change cancelled", changePlan: moved.with(1, ring.Document.Cancel), writer: "c", w: quorum, hint: "d", ownHint: true},
	{name: "who leaves has a hint", changePlan: holderLeaves, writer: "h", w: oneOwner, hint: "c"},
}

//test:heavy
func TestStages(t *testing.T) {
	for _, c := range scenarios {
		t.Run(c.name, func(t *testing.T) {
			if c.long && os.Getenv("CARTWHEEL_E2E_LONG") == "" {
				t.Skip("make test-long runs it")
			}
			s := explore(t, c, none)
			if s.wrongEnd != "" {
				t.Fatalf("%s\n%s", s.wrongEnd, s.story())
			}
			if _, open := s.stops[len(s.stops)-1].doc.Advance(); open || len(s.stops) < 3 {
				t.Errorf("the change never came to its end:\n%s", s.road)
			}
			t.Logf("%d states\n%s", len(s.scenes), s.road)
		})
	}
}

//test:heavy
func TestStagesNeedEachRule(t *testing.T) {
	for _, c := range []struct {
		without  flaw
		scenario string
		end      string
	}{
		{dropsWithoutComparing, "a hint for who leaves", lost},
		{cleanTooEarly, "a hint for who leaves", lost},
		{hintsAtWhoLeft, "who leaves has a hint", lost},
		{drainsWithoutQueue, "the writer is removed while it lives", stale},
		{copiesTooEarly, "one of two is replaced, R=1", stale},
		{servesRemoved, "the writer is removed while it lives", stale},
		{onlyNewOwnersCopy, "three members become two", stale},
		{copiesFromOne, "one of two is replaced, W=1", stale},
		{ownHintCountsTwice, "a hint that only the next owners count, the writer stays", tooFew},
		{noSwitching, "one of two is replaced, W=1", stale},
	} {
		t.Run(string(c.without), func(t *testing.T) {
			named := func(s scenario) bool { return s.name == c.scenario }
			s := explore(t, scenarios[slices.IndexFunc(scenarios, named)], c.without)
			if s.wrongEnd != c.end {
				t.Fatalf("%d states, and the end is %q, not %q\n%s", len(s.scenes), s.wrongEnd, c.end, s.story())
			}
			t.Logf("%s\n%s", s.wrongEnd, s.story())
		})
	}
}

const (
	stale   = "the read misses the write"
	lost    = "no member has the write that was acknowledged"
	tooFew  = "fewer present owners have the write than it asked for"
	unfound = "neither enough of the owners that reads ask nor a hint for them has the write"
)

// stageSearch is the scenes that were found, nearest to the start first, and how each one came about.
type stageSearch struct {
	*road
	t                       *testing.T
	wrong                   flaw
	writer, reader, hintFor int // -1: nobody
	w, r                    level
	ownHint                 bool

	seen     map[scene]struct{}
	scenes   []scene
	steps    []step
	now      int32 // the scene that is looked at
	wrongEnd string
	rule     map[said]verdict // what the rule has said before
}

// step is how a scene came about, in words, of one node and sometimes of another one.
type step struct {
	from      int32
	who, whom int8
	words     string
}

// verdict is what the rule says of the members' reports.
type verdict struct{ allDrained, goesOn bool }

// explore goes on until all scenes were looked at, or one is wrong. Then no shorter way leads to a wrong one.
func explore(t *testing.T, c scenario, wrong flaw) *stageSearch {
	s := &stageSearch{road: newRoad(t, c.changePlan), t: t, wrong: wrong, w: c.w, r: c.r, ownHint: c.ownHint, seen: map[scene]struct{}{}, rule: map[said]verdict{}}
	s.writer, s.reader, s.hintFor = s.number(c.writer), s.number(c.reader), s.number(c.hint)
	s.add(scene{}, "", 0, 0)
	for ; int(s.now) < len(s.scenes); s.now++ {
		m := s.scenes[s.now]
		if s.wrongEnd = s.judge(&m); s.wrongEnd != "" {
			break
		}
		s.moves(m)
	}
	return s
}

// judge returns what is wrong, "" if nothing is.
func (s *stageSearch) judge(m *scene) string {
	members := s.stops[m.newest].members
	hint := m.hint.state != noHint && members.has(s.writer)
	switch {
	case m.read.state == underWay && enough(m.without, s.stops[m.read.ring].ask, s.r):
		return stale
	case m.write.state >= answered && m.stored&members == 0 && !hint:
		return lost
	case !s.ownHint || m.write.state < answered:
	case m.write.state == answered && !enough(m.stored, s.stops[m.write.ring].ask, s.w):
		return tooFew
	case !hint && !enough(m.stored, s.stops[m.newest].ask, s.w) && m.stored&^s.stops[m.newest].ask == 0:
		return unfound
	}
	return ""
}

func (s *stageSearch) add(m scene, words string, who, whom int) {
	s.report(&m)
	if _, known := s.seen[m]; known {
		return
	}
	s.seen[m] = struct{}{}
	s.scenes = append(s.scenes, m)
	s.steps = append(s.steps, step{s.now, int8(who), int8(whom), words})
}

// story tells how the present scene came about.
func (s *stageSearch) story() string {
	if s.wrongEnd == "" {
		return ""
	}
	var story string
	for at := s.now; at > 0; at = s.steps[at].from {
		how, m := s.steps[at], s.scenes[at]
		version := func(at uint8) string { return fmt.Sprint(s.stops[at].doc.Version) }
		words := strings.NewReplacer("WHOM", s.names[how.whom], "WHO", s.names[how.who],
			"RING", version(m.at[how.who]), "NEWEST", version(m.newest))
		story = "  " + words.Replace(how.words) + "\n" + story
	}
	return s.road.String() + story
}

// ask asks the rule, once for each set of reports.
func (s *stageSearch) ask(m *scene) verdict {
	reports := said{m.newest, s.have(m), m.drained, m.copied, m.clean}
	v, known := s.rule[reports]
	if !known {
		v = verdict{allDrained(s.stops[m.newest].doc, s.reports(reports)), s.goesOn(s.t, reports, s.wrong)}
		s.rule[reports] = v
	}
	return v
}

func (s *stageSearch) allDrained(m *scene) bool { return s.ask(m).allDrained }
func (s *stageSearch) may(m *scene) bool        { return s.ask(m).goesOn }

// have returns the nodes that have the newest ring.
func (s *stageSearch) have(m *scene) (have set) {
	for i := range s.names {
		if m.at[i] == m.newest {
			have |= 1 << i
		}
	}
	return have
}

// number returns the number of a node, -1 for "".
func (r *road) number(name string) int {
	for i := range r.names {
		if r.names[i] == name {
			return i
		}
	}
	return -1
}
