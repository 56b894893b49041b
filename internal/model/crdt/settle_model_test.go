package crdt

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"cartwheel/vclock"
)

// In these histories, values expire, and only some updates have an expiry time. No oracle predicts the values, so each
// settled object is compared with the unsettled one, both alone and after a merge with each earlier object that lives.
func TestSettlingChangesNoValue(t *testing.T) {
	events := map[string]int{}
	for _, typ := range allTypes {
		for seed := range 4 * *histories {
			runSettlingHistory(t, typ, seed, events)
		}
	}
	wantEvents(t, events, "settled", "settled beside a dormant state")
}

func runSettlingHistory(t *testing.T, typ Type, seed int, events map[string]int) {
	m := newModel(t, typ, seed, events)
	for range modelSteps {
		r := m.replicas[m.rng.IntN(len(m.replicas))]
		m.advance("step", time.Second)

		switch n := m.rng.IntN(10); {
		case n < 4 && len(m.requests) < modelRequests:
			u := newUpdate(t, typ, m.newRequest(false).body, withContext(r.clock()))
			if m.rng.IntN(5) > 0 {
				u.Expiry = r.now.Add(time.Hour).UnixMilli()
			}
			if _, err := r.applyUpdate(u); err != nil {
				m.fail("%v", err)
			}
		case n < 7 && len(m.messages) > 0:
			m.mergeAndCheckSettling(r, pickRecent(m.rng, m.messages))
		case n < 9:
			m.advance("pause", 35*time.Minute)
		default:
			r.record = vclock.Record{}
		}
		m.messages = append(m.messages, r.record.Object)
	}
}

func (m *model) mergeAndCheckSettling(r *testReplica, o vclock.Object) {
	unsettled, _ := r.record.Merge(o)
	r.record = SettleExpiry(unsettled, r.actors, r.now)

	settled := r.record.Object
	if expiry := r.read().Expiry; expiry != 0 && settled.Lives(time.UnixMilli(expiry), false) {
		m.fail("the value outlives its expiry time")
	}
	if settled.Equal(unsettled.Object) {
		return
	}

	m.events["settled"]++
	m.events["settled beside a dormant state"] += min(len(settled.Siblings)-1, 1)
	valueWith := func(own, other vclock.Object) string {
		merged, _ := vclock.Merge(own, other)
		v, err := Read(m.typ, merged, r.now)
		return fmt.Sprint(jsonOf(v), err)
	}
	for _, other := range slices.Concat([]vclock.Object{{}}, m.messages) {
		// Like an update, settling wins over a concurrent expiry time that its replica has missed.
		if hasExpiredSibling(other, r.now) {
			continue
		}
		if got, want := valueWith(settled, other), valueWith(unsettled.Object, other); got != want {
			m.fail("settling has changed the merge with %v from %s to %s", other.Clock, want, got)
		}
	}
}
