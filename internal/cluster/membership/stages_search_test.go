package membership

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"cartwheel/internal/testkit/longtest"
	"cartwheel/ring"
)

// These tests model-check a change of a key's owners. They explore every order of the messages of
// one write, one read that starts after the write was acknowledged, and one membership change. The
// read must never miss the write, and some member must have the write on disk at all times.
//
// The rings, the owners and the conditions for the next ring come from the real code:
// ring.Document, ring.Ring, firstRingOfChange, advanceChange and allDrained. The nodes are a small
// model (stages_moves_test.go). To see why a rule exists, read the trace of what happens without
// it:
//
//	go test -v -run TestStagesNeedEachRule ./internal/cluster/membership

// omittedRule describes a safety rule that the model deliberately breaks.
type omittedRule string

const (
	noOmission            omittedRule = ""
	dropsWithoutComparing omittedRule = "a former owner deletes its record without sending it to the owners"
	drainsWithoutQueue    omittedRule = "a member says that it has drained while writes wait in its store's queue"
	copiesTooEarly        omittedRule = "what a member copies counts before all have drained"
	cleanTooEarly         omittedRule = "a report of no misplaced records counts before all have drained"
	leftMemberKeepsHints  omittedRule = "a member that has left still stores hints"
	servesRemoved         omittedRule = "members serve a node that was removed"
	onlyNewOwnersCopy     omittedRule = "only new owners copy"
	copiesFromOne         omittedRule = "a new owner copies from one owner only"
	ownHintCountsTwice    omittedRule = "the hint that a coordinator keeps for a next owner also counts among the present owners"
	noSwitching           omittedRule = "there is no stage between copying and the end"
)

// scenario is a membership change with a concurrent write and read.
type scenario struct {
	name string
	changePlan
	writer  string // the node that coordinates the write
	reader  string // the node that coordinates the read, or "" for no read
	w, r    quorumSize
	hint    string // an owner for which the writer may store a hint that counts as an acknowledgement
	ownHint bool   // the hint counts only among the next owners, in the copying stage
	long    bool   // the search takes seconds
}

// quorumSize says how many owners must respond.
type quorumSize string

const (
	oneOwner  quorumSize = "one"
	quorum    quorumSize = "quorum"
	allOwners quorumSize = "all"
)

// hasQuorum reports whether enough of the owners have responded.
func hasQuorum(responses, owners nodeSet, l quorumSize) bool {
	need := map[quorumSize]int{oneOwner: 1, quorum: owners.size()/2 + 1, allOwners: owners.size()}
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

	{name: "the writer is removed while it is running", changePlan: replacedDead, writer: "p", reader: "q", w: quorum, r: quorum},
	{name: "the writer is force-removed while the next owners copy", changePlan: pair.withIntervention(1, forceRemove("p")), writer: "p", reader: "q", w: oneOwner, r: allOwners},
	{name: "the writer is force-removed while reads switch", changePlan: pair.withIntervention(2, forceRemove("p")), writer: "p", reader: "q", w: oneOwner, r: allOwners},
	{name: "the writer is force-removed after the switch", changePlan: pair.withIntervention(3, forceRemove("p")), writer: "p", reader: "q", w: oneOwner, r: allOwners},
	{name: "an owner is force-removed", changePlan: pair.withIntervention(1, forceRemove("a")), writer: "p", reader: "q", w: allOwners, r: oneOwner},
	{name: "the change is cancelled", changePlan: pair.withIntervention(1, ring.Document.Cancel), writer: "p", reader: "q", w: oneOwner, r: allOwners},
	{name: "one of three is replaced, the writer force-removed", changePlan: replaced.withIntervention(1, forceRemove("p")), writer: "p", reader: "q", w: quorum, r: quorum, long: true},
	{name: "one of three is replaced, the change cancelled", changePlan: replaced.withIntervention(1, ring.Document.Cancel), writer: "p", reader: "q", w: quorum, r: quorum, long: true},

	{name: "a hint for the leaving owner", changePlan: single, writer: "p", w: oneOwner, hint: "c"},
	{name: "a hint for the joining owner", changePlan: single, writer: "p", w: oneOwner, hint: "d"},
	{name: "a hint for the leaving owner, N=3", changePlan: replaced, writer: "p", w: oneOwner, hint: "c", long: true},
	{name: "a hint for the joining owner, N=3", changePlan: replaced, writer: "p", w: oneOwner, hint: "d", long: true},
	{name: "a hint that only the next owners count, the writer leaves", changePlan: shrunk, writer: "c", w: quorum, hint: "a", ownHint: true},
	{name: "a hint that only the next owners count, the writer stays", changePlan: shrunk, writer: "b", w: quorum, hint: "a", ownHint: true},
	{name: "a hint for the second member", changePlan: grown, writer: "a", w: quorum, hint: "b", ownHint: true},
	{name: "a hint for a joining owner, the change cancelled", changePlan: moved.withIntervention(1, ring.Document.Cancel), writer: "c", w: quorum, hint: "d", ownHint: true},
	{name: "the leaving member has a hint", changePlan: holderLeaves, writer: "h", w: oneOwner, hint: "c"},
}

func TestStages(t *testing.T) {
	longtest.Heavy(t)
	for _, c := range scenarios {
		if c.long && !longtest.Enabled() {
			continue
		}
		t.Run(c.name, func(t *testing.T) {
			s := explore(t, c, noOmission)
			if s.violation != "" {
				t.Fatalf("%s\n%s", s.violation, s.formatTrace())
			}
			if _, open := s.versions[len(s.versions)-1].doc.Advance(); open || len(s.versions) < 3 {
				t.Errorf("the change never came to its end:\n%s", s.ringSequence)
			}
			t.Logf("%d states\n%s", len(s.states), s.ringSequence)
		})
	}
}

func TestStagesNeedEachRule(t *testing.T) {
	longtest.Heavy(t)
	for _, c := range []struct {
		without  omittedRule
		scenario string
		end      string
	}{
		{dropsWithoutComparing, "a hint for the leaving owner", lostWrite},
		{cleanTooEarly, "a hint for the leaving owner", lostWrite},
		{leftMemberKeepsHints, "the leaving member has a hint", lostWrite},
		{drainsWithoutQueue, "the writer is removed while it is running", staleRead},
		{copiesTooEarly, "one of two is replaced, R=1", staleRead},
		{servesRemoved, "the writer is removed while it is running", staleRead},
		{onlyNewOwnersCopy, "three members become two", staleRead},
		{copiesFromOne, "one of two is replaced, W=1", staleRead},
		{ownHintCountsTwice, "a hint that only the next owners count, the writer stays", tooFewReplicas},
		{noSwitching, "one of two is replaced, W=1", staleRead},
	} {
		t.Run(string(c.without), func(t *testing.T) {
			named := func(s scenario) bool { return s.name == c.scenario }
			s := explore(t, scenarios[slices.IndexFunc(scenarios, named)], c.without)
			if s.violation != c.end {
				t.Fatalf("%d states, and the end is %q, not %q\n%s", len(s.states), s.violation, c.end, s.formatTrace())
			}
			t.Logf("%s\n%s", s.violation, s.formatTrace())
		})
	}
}

const (
	staleRead       = "the read misses the write"
	lostWrite       = "no member has the write that was acknowledged"
	tooFewReplicas  = "fewer present owners have the write than it asked for"
	unreadableWrite = "neither enough of the owners that reads ask nor a hint for them has the write"
)

// stageSearch is a breadth-first search. It holds the states found so far, and the step that led to
// each.
type stageSearch struct {
	*ringSequence
	t                       *testing.T
	omitted                 omittedRule
	writer, reader, hintFor int // node indices, or -1 for none
	w, r                    quorumSize
	ownHint                 bool

	seen      map[stageState]struct{}
	states    []stageState
	steps     []traceStep
	current   int32 // index of the state that is being expanded
	violation string
	ruleCache map[reportedProgress]ruleResult // earlier results of evaluateRules
}

// traceStep describes the step that led to a state. Its text may refer to up to two nodes.
type traceStep struct {
	from        int32
	node, other int8
	text        string
}

// ruleResult is the result of the real rules for a set of reports.
type ruleResult struct{ allDrained, mayAdvance bool }

// explore searches until it has seen all states or finds a violation. The trace of a violation is a
// shortest one.
func explore(t *testing.T, c scenario, omitted omittedRule) *stageSearch {
	s := &stageSearch{ringSequence: newRingSequence(t, c.changePlan), t: t, omitted: omitted, w: c.w, r: c.r, ownHint: c.ownHint, seen: map[stageState]struct{}{}, ruleCache: map[reportedProgress]ruleResult{}}
	s.writer, s.reader, s.hintFor = s.nodeIndex(c.writer), s.nodeIndex(c.reader), s.nodeIndex(c.hint)
	s.add(stageState{}, "", 0, 0)
	for ; int(s.current) < len(s.states); s.current++ {
		m := s.states[s.current]
		if s.violation = s.checkInvariants(&m); s.violation != "" {
			break
		}
		s.addSuccessors(m)
	}
	return s
}

// checkInvariants returns the invariant that m violates, or "".
func (s *stageSearch) checkInvariants(m *stageState) string {
	members := s.versions[m.newest].members
	hint := m.hint.state != noHint && members.has(s.writer)
	switch {
	case m.read.state == inFlight && hasQuorum(m.notFound, s.versions[m.read.ring].readOwners, s.r):
		return staleRead
	case m.write.state >= acknowledged && m.stored&members == 0 && !hint:
		return lostWrite
	case !s.ownHint || m.write.state < acknowledged:
	case m.write.state == acknowledged && !hasQuorum(m.stored, s.versions[m.write.ring].readOwners, s.w):
		return tooFewReplicas
	case !hint && !hasQuorum(m.stored, s.versions[m.newest].readOwners, s.w) && m.stored&^s.versions[m.newest].readOwners == 0:
		return unreadableWrite
	}
	return ""
}

func (s *stageSearch) add(m stageState, text string, node, other int) {
	s.updateReports(&m)
	if _, known := s.seen[m]; known {
		return
	}
	s.seen[m] = struct{}{}
	s.states = append(s.states, m)
	s.steps = append(s.steps, traceStep{s.current, int8(node), int8(other), text})
}

// formatTrace returns the steps that led to the violation, or "" if there is none.
func (s *stageSearch) formatTrace() string {
	if s.violation == "" {
		return ""
	}
	var trace string
	for at := s.current; at > 0; at = s.steps[at].from {
		how, m := s.steps[at], s.states[at]
		version := func(at uint8) string { return fmt.Sprint(s.versions[at].doc.Version) }
		words := strings.NewReplacer("WHOM", s.names[how.other], "WHO", s.names[how.node],
			"RING", version(m.at[how.node]), "NEWEST", version(m.newest))
		trace = "  " + words.Replace(how.text) + "\n" + trace
	}
	return s.ringSequence.String() + trace
}

// evaluateRules applies the real rules to the reports in m, and caches the result.
func (s *stageSearch) evaluateRules(m *stageState) ruleResult {
	reports := reportedProgress{m.newest, s.nodesWithNewest(m), m.drained, m.copied, m.clean}
	v, known := s.ruleCache[reports]
	if !known {
		v = ruleResult{allDrained(s.versions[m.newest].doc, s.buildReports(reports)), s.tryAdvance(s.t, reports, s.omitted)}
		s.ruleCache[reports] = v
	}
	return v
}

func (s *stageSearch) allDrained(m *stageState) bool { return s.evaluateRules(m).allDrained }
func (s *stageSearch) mayAdvance(m *stageState) bool { return s.evaluateRules(m).mayAdvance }

// nodesWithNewest returns the nodes that have the newest ring.
func (s *stageSearch) nodesWithNewest(m *stageState) (have nodeSet) {
	for i := range s.names {
		if m.at[i] == m.newest {
			have |= 1 << i
		}
	}
	return have
}

// nodeIndex returns the index of the named node, or -1 for "".
func (r *ringSequence) nodeIndex(name string) int {
	for i := range r.names {
		if r.names[i] == name {
			return i
		}
	}
	return -1
}
