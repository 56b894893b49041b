package backup

import (
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"cartwheel/vclock"
)

var now = time.UnixMilli(1000)

// versionMaker creates versions of a key with increasing timestamps.
type versionMaker struct{ time vclock.Time }

// put returns the result of overwriting o. An empty value is a delete, and the value "expired" has
// already expired.
func (s *versionMaker) put(o vclock.Object, value string) vclock.Object {
	s.time += 10
	w := vclock.Write{Context: o.Context(), RequestID: vclock.NewRequestID(), Time: s.time, Deleted: value == "", Value: []byte(value)}
	if value == "expired" {
		w.Expiry = 1
	}
	return vclock.Record{Object: o}.Put(w, vclock.NewActors(uint64(s.time))).Object
}

func merged(objects ...vclock.Object) (m vclock.Object) {
	for _, o := range objects {
		m, _ = vclock.Merge(m, o)
	}
	return m
}

// formatValues returns the sorted values that a read would return, with "-" for a tombstone.
func formatValues(o vclock.Object) string {
	var values []string
	for _, s := range o.At(now).Shown() {
		values = append(values, max(string(s.Value), "-"))
	}
	slices.Sort(values)
	return strings.Join(values, " ")
}

func TestDecide(t *testing.T) {
	var s versionMaker
	var none vclock.Object
	a, other := s.put(none, "a"), s.put(none, "x")
	b, tomb, expired := s.put(a, "b"), s.put(a, ""), s.put(none, "expired")
	repeated := s.put(none, "a")
	repeated.Siblings[0].RequestID = a.Siblings[0].RequestID
	for _, c := range []struct {
		name, flags    string
		saved, present vclock.Object
		outcome        Outcome
		shown          string
	}{
		{"lost", "", a, none, Restored, "a"},
		{"the same", "reaped revive", a, a, Unchanged, "a"},
		{"replaced", "reaped revive", a, b, Rewritten, "b"},
		{"rolled back", "reaped", b, a, Restored, "b"},
		{"rolled back", "reaped revive lossy", b, a, Restored, "b"},
		{"rolled back to a tombstone", "reaped", s.put(tomb, "c"), tomb, Restored, "c"},
		{"one sibling lost", "reaped", merged(a, other), a, Restored, "a x"},
		{"created again with an old context", "reaped", b, s.put(vclock.Object{Clock: a.Clock}, "c"), Rewritten, "c"},
		{"concurrent", "", a, other, Restored, "a x"},
		{"a lost tombstone", "", tomb, none, Restored, "-"},
		{"a lost delete", "reaped revive", tomb, a, Restored, "-"},
		{"a reaped tombstone", "reaped revive", tomb, none, Unchanged, ""},
		{"the same request after the reaping", "reaped", tomb, repeated, Unchanged, "a"},
		{"deleted", "reaped", a, tomb, Deleted, "-"},
		{"deleted", "revive", a, tomb, Revived, "a"},
		{"reaped", "reaped", a, none, Reaped, ""},
		{"recreated and deleted", "reaped", a, s.put(other, ""), Reaped, "-"},
		{"recreated", "reaped revive", a, other, Rewritten, "x"},
		{"siblings", "reaped revive", merged(a, other, expired), none, Revived, "a x"},
		{"siblings", "reaped revive lossy", merged(a, other), none, Revived, "x"},
		{"expired", "reaped revive", expired, none, Unchanged, ""},
		{"new", "foreign reaped", a, none, Restored, "a"},
		{"new", "foreign reaped revive", a, none, Revived, "a"},
		{"deleted", "foreign reaped", a, tomb, Deleted, "-"},
	} {
		has := func(flag string) bool { return strings.Contains(c.flags, flag) }
		j := restorePolicy{revive: has("revive"), foreign: has("foreign"), backupEpoch: 1 << 40, currentEpoch: 1 << 40, now: now, randomID: rand.Uint64}
		if has("reaped") {
			j.currentEpoch++
		}
		o, outcome := j.decide(c.saved, c.present, has("lossy"))
		after := merged(c.present, o)
		if outcome != c.outcome || formatValues(after) != c.shown || !o.Missing() && !o.Equal(after) {
			t.Errorf("%s (%s): %s %q, sent %v; want %s %q and the join", c.name, c.flags, outcome, formatValues(after), o, c.outcome, c.shown)
		}
		if again, _ := j.decide(c.saved, after, has("lossy")); !merged(after, again).Equal(after) {
			t.Errorf("%s (%s): the second restore changes something", c.name, c.flags)
		}
	}
}

func TestRevivedValuesMergeWithOtherReplicas(t *testing.T) {
	var s versionMaker
	a := s.put(vclock.Object{}, "a")
	tomb := s.put(a, "")
	for _, current := range []vclock.Object{tomb, {}} {
		j := restorePolicy{revive: true, currentEpoch: 1, now: now, stamp: s.time, randomID: rand.Uint64}
		one, _ := j.decide(a, current, true)
		two, _ := j.decide(a, current, true)
		if m := merged(one, two, tomb, a); formatValues(m) != "a" || !m.Lives(now, true) {
			t.Errorf("two restores, the tombstone and the old value make %v", m)
		}
		if last, _ := merged(one, s.put(current, "new")).Winner(); string(last.Value) != "new" {
			t.Errorf("a client's write has lost against %v", last)
		}
		j.currentEpoch++
		if three, _ := j.decide(a, vclock.Object{}, false); formatValues(merged(three, s.put(one, ""))) != "a" {
			t.Error("the tombstone of a revived value has replaced the next one")
		}
	}
}
