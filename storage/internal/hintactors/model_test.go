package hintactors

import (
	"crypto/sha256"
	"slices"
	"strings"
	"testing"

	"cartwheel/internal/testkit/longtest"
	"cartwheel/vclock"
)

// The model runs every history of one key on two clusters. In the reference cluster, each hint
// gets a new actor. A design is safe if its cluster always has the same values as the reference,
// because no get, list, query, backup or feed can then tell the two apart.

type eventKind int

const (
	ordinary eventKind = iota
	write              // at most model.writes in a history
	read               // matters only before a write
	rare               // at most model.rareEvents in a history, all before its last write
)

type event struct {
	name  string
	kind  eventKind
	apply func(*cluster)
}

var events = []event{
	{"blind write", write, func(c *cluster) { c.writeAtFallback(vclock.Write{}) }},
	{"write with context", write, func(c *cluster) { c.writeAtFallback(vclock.Write{Context: c.context}) }},
	{"last-write-wins put", write, func(c *cluster) { c.writeAtFallback(vclock.Write{Context: c.context, TakeLocal: true}) }},
	{"delete or drop at owners", write, (*cluster).dropBucket},
	{"write with ttl at owners", write, func(c *cluster) {
		c.writeAtOwners(vclock.Write{Expiry: c.wallTime().Add(lifetime).UnixMilli()})
	}},

	{"read owners", read, func(c *cluster) { c.context = c.owners.Object.Clock }},
	{"read hint", read, func(c *cluster) { c.context = c.hints[c.target].Object.Clock }},
	{"deliver", ordinary, func(c *cluster) { c.deliver(c.target) }},
	{"deliver former hint", ordinary, func(c *cluster) { c.deliver(1 - c.target) }},
	{"expire", ordinary, (*cluster).expire},
	{"reap", ordinary, (*cluster).reap},

	{"deliver without deleting", rare, func(c *cluster) { c.mergeIntoOwners(c.hints[c.target].Object) }},
	{"hint from an owner", rare, func(c *cluster) { c.hints[c.target], _ = c.hints[c.target].Merge(c.owners.Object) }},
	{"change owners", rare, func(c *cluster) { c.target = 1 - c.target }},
	{"force-remove owners", rare, func(c *cluster) { c.owners = vclock.Record{} }},
	{"restart", rare, (*cluster).restartCleanly},
	{"crash", rare, (*cluster).crash},
	{"retire run", rare, func(c *cluster) { c.actors.Renew(c.nextRun()) }},
	{"back up", rare, func(c *cluster) { c.backup = c.owners.Object }},
	{"restore backup", rare, func(c *cluster) { c.mergeIntoOwners(c.backup) }},
	{"copy disk", rare, func(c *cluster) { c.snapshot = c.hints }},
	{"restore disk", rare, func(c *cluster) {
		c.crash()
		c.hints = c.snapshot
	}},
}

// state is the end of a history.
type state struct {
	reference, tested  cluster
	writes, rareEvents int
	previous           *state
	event              string
}

func (s *state) history() string {
	var names []string
	for ; s.previous != nil; s = s.previous {
		names = append(names, s.event)
	}
	slices.Reverse(names)
	return strings.Join(names, ", ")
}

func (s *state) after(e event) *state {
	next := &state{s.reference.clone(), s.tested.clone(), s.writes, s.rareEvents, s, e.name}
	e.apply(&next.reference)
	e.apply(&next.tested)

	switch e.kind {
	case write:
		next.writes++
	case rare:
		next.rareEvents++
	}
	return next
}

func (s *state) fingerprint() [sha256.Size]byte {
	b := append(make([]byte, 0, 1024), byte(s.writes))
	b = s.reference.appendState(b)
	return sha256.Sum256(s.tested.appendState(b))
}

func (s *state) losesValue() bool {
	return s.reference.values(s.reference.owners)&^s.tested.values(s.tested.owners) != 0
}

func (s *state) resurrectsValue() bool {
	return s.tested.values(s.tested.owners)&^s.reference.values(s.reference.owners) != 0
}

// revivesStaleValue reports whether the last write has given the hint an older value that the
// owners no longer have.
func (s *state) revivesStaleValue() bool {
	i := s.tested.target
	isNewHint := s.previous.tested.hints[i].Object.Missing()
	additional := s.tested.values(s.tested.hints[i]) &^ s.reference.values(s.reference.hints[i])
	return isNewHint && additional&^s.tested.values(s.tested.owners) != 0
}

func (s *state) isUnsafe() bool {
	for i := range s.tested.hints {
		if s.tested.values(s.tested.hints[i]) != s.reference.values(s.reference.hints[i]) {
			return true
		}
	}

	dots := s.tested.dots
	reusesDot := len(dots) > 0 && slices.Index(dots, dots[len(dots)-1]) < len(dots)-1
	return reusesDot || s.losesValue() || s.resurrectsValue()
}

type model struct {
	design             design
	isCounter          bool
	writes, rareEvents int
}

func (m model) allows(s *state, e event) bool {
	if e.kind == ordinary {
		return true
	}
	return s.writes < m.writes && (e.kind != rare || s.rareEvents < m.rareEvents)
}

// search returns one of the shortest histories that end in a wanted state, or "" if there is none.
func (m model) search(t *testing.T, isWanted func(*state) bool) string {
	queue := []*state{{reference: newCluster(t, keepNothing, m.isCounter), tested: newCluster(t, m.design, m.isCounter)}}
	visited := map[[sha256.Size]byte]int{} // the fewest rare events that lead to each state

	for ; len(queue) > 0; queue = queue[1:] {
		for _, e := range events {
			if !m.allows(queue[0], e) {
				continue
			}

			next := queue[0].after(e)
			fingerprint := next.fingerprint()
			if fewest, isVisited := visited[fingerprint]; isVisited && fewest <= next.rareEvents {
				continue
			}
			if isWanted(next) {
				return next.history()
			}

			visited[fingerprint] = next.rareEvents
			queue = append(queue, next)
		}
	}

	t.Logf("%d writes and %d rare events lead to %d states", m.writes, m.rareEvents, len(visited))
	return ""
}

func TestModelChangesNoValue(t *testing.T) {
	longtest.Heavy(t)
	models := longtest.Variants(
		[]model{{design: keepLastDot, writes: 4}, {design: keepLastDot, writes: 3, rareEvents: 2}},
		model{design: keepLastDot, writes: 4, rareEvents: 1})

	for _, m := range models {
		continued := 0
		history := m.search(t, func(s *state) bool {
			if s.tested.actors.Last() != s.reference.actors.Last() {
				continued++
			}
			return s.isUnsafe()
		})

		if history != "" {
			t.Errorf("this history reuses a dot or changes a value: %s", history)
		}
		if continued == 0 {
			t.Error("no history has continued an actor")
		}
	}
}

// These are the counterexamples in docs/design/causality.md#wider-rules-for-fallback-nodes.
func TestModelRefutesOtherDesigns(t *testing.T) {
	for _, test := range []struct {
		name     string
		model    model
		violates func(*state) bool
		want     string
	}{
		{
			"an actor alone loses a value",
			model{design: keepActor, writes: 2}, (*state).losesValue,
			"blind write, deliver, blind write, deliver",
		},
		{
			"a kept record resurrects a reaped value",
			model{design: keepRecord, writes: 3}, (*state).resurrectsValue,
			"blind write, deliver, delete or drop at owners, reap, blind write, deliver",
		},
		{
			"a kept record shows a deleted value",
			model{design: keepRecordUntilReaping, writes: 3}, (*state).revivesStaleValue,
			"blind write, deliver, delete or drop at owners, blind write",
		},
		{
			"a kept counter shows a deleted increment",
			model{design: keepRecordUntilReaping, isCounter: true, writes: 3}, (*state).revivesStaleValue,
			"blind write, deliver, delete or drop at owners, blind write",
		},
		{
			"a kept counter resurrects an expired increment",
			model{design: keepRecordUntilReaping, isCounter: true, writes: 3}, (*state).resurrectsValue,
			"blind write, deliver, blind write, write with ttl at owners, deliver, expire",
		},
	} {
		t.Run(test.name, func(t *testing.T) {
			if got := test.model.search(t, test.violates); got != test.want {
				t.Errorf("the shortest counterexample is %q, want %q", got, test.want)
			}
		})
	}
}
