package sim

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"cartwheel/internal/model/register"
	"cartwheel/ring"
	"cartwheel/vclock"
)

// checkConverged fails the test unless each mirror catches up and becomes equal to its bucket.
// plainKeys must include all keys of the bucket with plain values. The cluster must have converged, and
// the other clients must have stopped.
func (s *mirrors) checkConverged(plainKeys []ring.Key) {
	close(s.hurry)
	defer func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.hurry = make(chan struct{})
	}()
	keys := slices.Clone(plainKeys)
	for _, k := range s.h.typedKeys {
		keys = append(keys, k.key)
	}
	for i := range s.c.registers.named {
		keys = append(keys, registerKey(fmt.Sprint("lin", i)))
	}
	for _, m := range s.all {
		own := slices.DeleteFunc(slices.Clone(keys), func(key ring.Key) bool { return !m.includes(key) })
		var differences, ahead []string
		// A mirror that has a lost write is equal only in the end, so that a late event can still correct it.
		for try := 0; try < 30 && (try == 0 || differences != nil || ahead != nil && try < 5); try++ {
			time.Sleep(time.Duration(min(try, 3)) * time.Second)
			differences, ahead = m.compare(own)
		}
		if differences != nil {
			s.c.t.Errorf("%v differs from its bucket:\n%s", m, strings.Join(differences, "\n"))
		}
		s.count(func(stats *FeedStats) { stats.Compared, stats.Ahead = stats.Compared+1, stats.Ahead+len(ahead) })
	}
}

// compare describes the differences between the mirror and the objects of its keys. It reads the
// owners without repairing them, which would cause further events.
//
// ahead lists the keys that differ only because the mirror has received a write that the cluster lost
// afterwards. The feed does not revoke such a write.
func (m *mirror) compare(keys []ring.Key) (differences, ahead []string) {
	c := m.set.c
	n, _ := c.runningNode(c.activeMachines()[0])
	objects := map[string]vclock.Object{}
	for _, key := range keys {
		o, reason := c.readOwners(n, key, func(vclock.Object) {})
		if reason != "" {
			return []string{reason}, nil
		}
		objects[key.Key] = o
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.caughtUpAt.IsZero() {
		differences = append(differences, "it has never caught up")
	}
	for key := range m.entries {
		if !slices.ContainsFunc(keys, func(k ring.Key) bool { return k.Key == key }) {
			differences = append(differences, fmt.Sprintf("key %s was never written", key))
		}
	}
	for key, o := range objects {
		e := m.entries[key]
		if e == nil {
			e = &mirrorEntry{via: "no node"}
		}
		switch got, want := m.describe(e.object), m.describe(o); {
		case got == want:
		case isAhead(e.object, o) && m.set.hasLossSince(e.at):
			ahead = append(ahead, key)
		default:
			differences = append(differences, fmt.Sprintf("key %s: the mirror got [%s] with the clock %v from %s at %s, but the owners have [%s] with %v",
				key, got, e.object.Clock, e.via, e.at.Format(timeFormat), want, o.Clock))
		}
	}
	if differences != nil {
		differences = append(differences, "the mirror last got "+m.state)
	}
	return differences, ahead
}

// describe returns a text that identifies the values that a read of the object returns now.
func (m *mirror) describe(o vclock.Object) string {
	if m.typ == registerType {
		state, err := register.ValueOf(o)
		if err != nil {
			return err.Error()
		} else if state.Value == nil || state.Value.Expiry != 0 {
			return "" // A lease lasts only a second, but stays in the record until the next request.
		}
		return fmt.Sprintf("%s in version %d", state.Value.Body, state.Version)
	}
	var values []string
	for _, s := range shownValues(o, m.typ == ring.DefaultType && m.set.c.plan.lastWriteWins) {
		values = append(values, fmt.Sprintf("%s as %v", shortID(s.RequestID), s.Dot))
	}
	return strings.Join(values, ", ")
}

// isAhead reports whether a mirror's object has a write that the owners' object lacks.
func isAhead(mirrored, stored vclock.Object) bool {
	if register.Is(mirrored) {
		a, errA := register.ValueOf(mirrored)
		b, errB := register.ValueOf(stored)
		return errA == nil && errB == nil && a.Version > b.Version
	}
	return slices.ContainsFunc(mirrored.Siblings, func(s vclock.Sibling) bool { return !stored.Clock.Covers(s.Dot) })
}
