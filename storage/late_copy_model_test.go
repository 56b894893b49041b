package storage

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"cartwheel/internal/testkit/longtest"
	"cartwheel/vclock"
)

// This model plays random histories of one key against the real merge and the real memory of recent
// writes. A few requests are attempted again and again at any replica, with any context, so their
// copies cross. Replicas forget markers, restart, lose their records, and merge old objects, as they
// do for hints and backups. The last replica is an older member, whose merges consult no memory.
//
//  1. A merge drops a late copy only if some put has replaced that write.
//  2. The replicas converge on at least one value.
//  3. Each write stays, or a chain of replacements leads from it to a write that stays. Markers alone
//     can break this law when retries cross, so it is checked on keys that forget every marker at once.

const (
	modelRequests = 5
	modelSteps    = 30
)

// dropRule has the signature of recentWrites.withoutLateCopies.
type dropRule func(r *recentWrites, k Key, before, other, merged vclock.Object) vclock.Object

type copyFaults struct {
	keepsNoMarkers bool
	skewsClocks    bool
	losesRecords   bool
	rollsBack      bool // a process is restored with its memory, reuses dots, and rescues values
}

type copyReplica struct {
	record vclock.Record
	actors vclock.Actors
	memory *recentWrites
}

type copyModel struct {
	copyFaults
	rule dropRule
	rng  *rand.Rand

	replicas  [4]copyReplica
	snapshot  copyReplica // of the first replica
	published []vclock.Object
	now       vclock.Time

	replacedBy map[vclock.RequestID][]vclock.RequestID // has an entry for every stored write
	drops      int
	violation  string
	log        []func() string
}

func (m *copyModel) note(format string, args ...any) {
	m.log = append(m.log, func() string { return fmt.Sprintf(format, args...) })
}

func (m *copyModel) String() string {
	lines := []string{m.violation}
	for _, line := range m.log {
		lines = append(lines, line())
	}
	return strings.Join(lines, "\n")
}

func (m *copyModel) restart(r *copyReplica) {
	r.actors = *vclock.NewActors(m.rng.Uint64())
	r.memory = newRecentWrites(1 + m.rng.IntN(8))
}

func (m *copyModel) store(r *copyReplica, record vclock.Record) {
	before := r.record.Object
	r.memory.recordReplaced(Key{}, before.Siblings, record.Object)

	if m.keepsNoMarkers {
		// The replica remembers as much as if it had seen each marker for a moment.
		r.memory.recordReplacedBy(before.Clock, Key{}, before.Siblings, record.Object)
		record.Object.Clock = record.Object.Clock.Unmarked()
	}

	r.record = record
	m.published = append(m.published, record.Object)
}

func (m *copyModel) mergeInto(r *copyReplica, o vclock.Object) (record vclock.Record, wasSetBack bool) {
	wasSetBack, isKnown := r.record.SetBack(o, &r.actors)
	if !wasSetBack {
		record, _ = r.record.MergeOrMint(o, &r.actors)
		return record, false
	}

	if !isKnown {
		r.actors.Renew(m.rng.Uint64())
	}
	return r.record.MergeAfterSetBack(o, &r.actors), true
}

func (m *copyModel) merge(at int, o vclock.Object) {
	r := &m.replicas[at]
	record, wasSetBack := m.mergeInto(r, o)
	merged := record.Object

	isOlderMember := at == len(m.replicas)-1
	if !isOlderMember && !wasSetBack {
		record.Object = m.rule(r.memory, Key{}, r.record.Object, o, merged)
	}

	for _, s := range merged.Siblings {
		if merged.HasRequest(s.RequestID) && !record.Object.HasRequest(s.RequestID) {
			m.drops++
			m.note("n%d drops %s", at, s.Value)
			if len(m.replacedBy[s.RequestID]) == 0 {
				m.violation = "a write that no put has replaced was dropped"
			}
		}
	}

	r.memory.recordReplaced(Key{}, o.Siblings, record.Object)
	m.store(r, record)
}

func (m *copyModel) put(at int) {
	r := &m.replicas[at]
	name := 'a' + byte(m.rng.IntN(modelRequests))
	w := vclock.Write{RequestID: vclock.RequestID{name}, Value: []byte{name}}

	before := r.record.Object
	if before.HasRequest(w.RequestID) || before.Replaced(w.RequestID) || r.memory.wasReplaced(Key{}, &w, before) {
		return
	}

	read := []vclock.Object{{}, before, m.published[m.rng.IntN(len(m.published))]}[m.rng.IntN(3)]
	w.Context = read.Context()

	// After a rollback, a retry's own marker can already spread without its value.
	if !m.rollsBack && m.rng.IntN(2) == 0 {
		w = w.Retried()
	}

	m.now++
	w.Time = m.now
	if m.skewsClocks {
		w.Time = max(m.now+vclock.Time(m.rng.IntN(20)), before.LatestTime()+1)
	}

	m.replacedBy[w.RequestID] = slices.Clip(m.replacedBy[w.RequestID])
	for _, s := range slices.Concat(read.Siblings, before.Siblings) {
		if s.RequestID != w.RequestID && w.Context.Replaces(&s) {
			m.replacedBy[s.RequestID] = append(m.replacedBy[s.RequestID], w.RequestID)
		}
	}

	m.note("n%d puts %c at %d with the context %v", at, name, w.Time, w.Context.Unmarked())
	m.store(r, r.record.Put(w, &r.actors))
	r.memory.recordReplacedBy(w.Context, Key{}, before.Siblings, r.record.Object)
}

func (m *copyModel) step() {
	at := m.rng.IntN(len(m.replicas))
	r := &m.replicas[at]

	switch choice := m.rng.IntN(20); {
	case choice < 9:
		m.put(at)
	case choice < 12:
		from := m.rng.IntN(len(m.replicas))
		m.note("n%d merges n%d", at, from)
		m.merge(at, m.replicas[from].record.Object)
	case choice < 14:
		old := m.published[m.rng.IntN(len(m.published))]
		m.note("n%d merges the old object %v", at, old.Clock.Unmarked())
		m.merge(at, old)
	case choice < 17:
		m.note("n%d forgets its markers", at)
		r.record.Object.Clock = r.record.Object.Clock.Unmarked()
	case choice < 18:
		m.note("n%d restarts", at)
		m.restart(r)
	case m.losesRecords:
		m.note("n%d loses its record", at)
		r.record = vclock.Record{}
	case m.rollsBack:
		m.note("n0 is rolled back")
		m.replicas[0] = m.snapshot
		m.replicas[0].memory = newRecentWrites(8)
	}
}

// converge exchanges the objects in rounds. All messages of a round cross each other.
func (m *copyModel) converge() (final vclock.Object, ok bool) {
	for range 10 {
		sent := m.replicas
		final = sent[0].record.Object
		differs := func(r copyReplica) bool { return !r.record.Object.Equal(final) }
		if !slices.ContainsFunc(sent[:], differs) {
			return final, true
		}

		for at := range m.replicas {
			for _, from := range m.rng.Perm(len(sent)) {
				m.merge(at, sent[from].record.Object)
			}
		}
	}
	return final, false
}

func (m *copyModel) hasSuccessorIn(final vclock.Object, id vclock.RequestID, depth int) bool {
	leadsThere := func(next vclock.RequestID) bool { return m.hasSuccessorIn(final, next, depth+1) }
	return final.HasRequest(id) || depth < modelRequests && slices.ContainsFunc(m.replacedBy[id], leadsThere)
}

func playCopies(seed uint64, faults copyFaults, rule dropRule) *copyModel {
	m := &copyModel{copyFaults: faults, rule: rule, rng: rand.New(rand.NewPCG(seed, 1))}
	m.published = []vclock.Object{{}}
	m.replacedBy = map[vclock.RequestID][]vclock.RequestID{}
	for i := range m.replicas {
		m.restart(&m.replicas[i])
	}
	m.snapshot = m.replicas[0]

	for range 1 + m.rng.IntN(modelSteps) {
		m.step()
	}

	final, hasConverged := m.converge()
	if !hasConverged || !final.Missing() && len(final.Siblings) == 0 {
		m.violation = "the replicas have not converged on a value"
	}
	for id := range m.replacedBy {
		if m.keepsNoMarkers && !m.hasSuccessorIn(final, id, 0) {
			m.violation = fmt.Sprintf("nothing is left of %c", id[0])
		}
	}
	return m
}

func TestLateCopyModel(t *testing.T) {
	t.Parallel()
	histories := longtest.Sample[uint64](3000, 20_000)
	if testing.Short() {
		histories = 3000
	}

	for name, faults := range map[string]copyFaults{
		"crossed retries": {},
		"a very busy key": {keepsNoMarkers: true},
		"wrong clocks":    {skewsClocks: true},
		"lost records":    {skewsClocks: true, losesRecords: true},
		"rollbacks":       {rollsBack: true},
	} {
		t.Run(name, func(t *testing.T) {
			drops := 0
			for seed := range histories {
				m := playCopies(seed, faults, (*recentWrites).withoutLateCopies)
				if m.violation != "" {
					t.Fatalf("seed %d: %v", seed, m)
				}
				drops += m.drops
			}

			t.Logf("%d late copies were dropped", drops)
			if drops < 20 {
				t.Error("the histories have hardly used the rule")
			}
		})
	}
}

func TestLateCopyModelRefutesWiderRules(t *testing.T) {
	ignoresTimes := func(r *recentWrites, k Key, before, other, merged vclock.Object) vclock.Object {
		kept := slices.DeleteFunc(slices.Clone(merged.Siblings), func(s vclock.Sibling) bool {
			known, ok := r.recall(k, s.RequestID, before)
			return ok && known.time != s.Time && !before.HasRequest(s.RequestID)
		})
		if len(kept) > 0 {
			merged.Siblings = kept
		}
		return merged
	}
	needsNoProof := func(r *recentWrites, k Key, before, other, merged vclock.Object) vclock.Object {
		return before.WithoutLateCopies(other, merged, func(s vclock.Sibling) vclock.Time {
			if _, ok := r.recall(k, s.RequestID, before); ok {
				return s.Time + 1
			}
			return 0
		})
	}
	// This rule would also drop the copy that is newer than the last write, if it has replaced none of the local values.
	trustsSurvivors := func(r *recentWrites, k Key, before, other, merged vclock.Object) vclock.Object {
		isReplaced := func(s vclock.Sibling) bool { return !merged.HasRequest(s.RequestID) }
		if slices.ContainsFunc(before.Siblings, isReplaced) {
			return r.withoutLateCopies(k, before, other, merged)
		}
		return ignoresTimes(r, k, before, other, merged)
	}

	for name, test := range map[string]struct {
		rule   dropRule
		faults copyFaults
		want   string
	}{
		"any remembered write":  {ignoresTimes, copyFaults{keepsNoMarkers: true}, "nothing is left"},
		"a surviving successor": {trustsSurvivors, copyFaults{keepsNoMarkers: true}, "nothing is left"},
		"any vanished write":    {needsNoProof, copyFaults{rollsBack: true}, "no put has replaced"},
	} {
		t.Run(name, func(t *testing.T) {
			for seed := range uint64(50_000) {
				if m := playCopies(seed, test.faults, test.rule); strings.Contains(m.violation, test.want) {
					t.Logf("seed %d: %s", seed, m.violation)
					return
				}
			}
			t.Error("the model has found no counterexample")
		})
	}
}
