package reap

import (
	"testing"
	"time"

	"cartwheel/internal/model/crdt"
	"cartwheel/storage"
	"cartwheel/vclock"
)

// A typed sibling has no request id. Reaping it within a day would let the retry of an increment count again.
func TestTypedRecordWithAnIdempotencyKeyIsKeptForADay(t *testing.T) {
	written := time.UnixMilli(100 * day)
	increment := func(id vclock.RequestID, expiry int64) crdt.Update {
		return crdt.Update{Operation: crdt.Increment(1), RequestID: id, Expiry: expiry}
	}
	deletion := func(id vclock.RequestID) crdt.Update {
		return crdt.Update{Operation: crdt.Delete(crdt.Counter), RequestID: id}
	}
	first, second := vclock.RequestID{1}, vclock.RequestID{2}
	for name, c := range map[string]struct {
		updates []crdt.Update
		want    int64
	}{
		"plain request ids":      {[]crdt.Update{increment(first, 0), deletion(second)}, 100 * day},
		"a key on the increment": {[]crdt.Update{increment(first.Lasting(), 0), deletion(second)}, 101 * day},
		"a key on the delete":    {[]crdt.Update{increment(first, 0), deletion(second.Lasting())}, 101 * day},
		"an expiring value":      {[]crdt.Update{increment(first.Lasting(), 100*day+hour)}, 101 * day},
		"a live value":           {[]crdt.Update{increment(first.Lasting(), 0)}, never},
	} {
		var record vclock.Record
		replica := crdt.Replica{Actors: vclock.NewActors(1), Time: vclock.TimeOf(written), Now: written, MaxBytes: 1 << 20}
		for _, u := range c.updates {
			var err error
			replica.Time++
			if record, _, err = crdt.Apply(record, &u, replica); err != nil {
				t.Fatal(err)
			}
		}
		if got := (Bucket{}).dueTime(record.Object); got != c.want {
			t.Errorf("%s: due at %d, want %d", name, got, c.want)
		}
	}
}

// A state includes the operations of the states that it has replaced. If revalidation removed a state but kept its
// clock, the other owners would drop their older state, and with it every acknowledged increment.
func TestRevalidationKeepsAStateThatExtendsTheStateOfTheOtherOwners(t *testing.T) {
	increment := func(record vclock.Record, actors *vclock.Actors, at int64) vclock.Record {
		replica := crdt.Replica{Actors: actors, Time: vclock.TimeOf(time.UnixMilli(at)), MaxBytes: 1 << 20}
		record, _, err := crdt.Apply(record, &crdt.Update{Operation: crdt.Increment(1)}, replica)
		if err != nil {
			t.Fatal(err)
		}
		return record
	}
	actors := vclock.NewActors(1)
	replicated := increment(vclock.Record{}, actors, day)
	local := increment(replicated, actors, 2*day)
	// A fallback node without the key has applied this increment after the round that the store has missed.
	recent := increment(vclock.Record{}, vclock.NewActors(2), 4*day)
	both, _ := vclock.Merge(local.Object, recent.Object)
	s := &revalidation{Reaper: &Reaper{cfg: Config{Store: &storage.Store{}}}, state: epochState{Reaped: epochMap{0: uint64(3 * day)}}}
	for name, c := range map[string]struct {
		stored      vclock.Object
		known       vclock.Clock
		quarantined int
	}{
		"the others have an older state":      {both, replicated.Object.Clock, 0},
		"the others have reaped the key":      {both, nil, 1},
		"the whole record can be quarantined": {local.Object, replicated.Object.Clock, 1},
	} {
		unknown, rest := s.splitUnknown(storage.Item{Object: c.stored}, c.known)
		if len(unknown) != c.quarantined || len(unknown)+len(rest.Siblings) != len(c.stored.Siblings) {
			t.Errorf("%s: %d siblings are quarantined and %d stay, want %d quarantined", name, len(unknown), len(rest.Siblings), c.quarantined)
		}
	}
}
