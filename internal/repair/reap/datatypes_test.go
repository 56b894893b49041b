package reap

import (
	"testing"
	"time"

	"cartwheel/internal/data/crdt"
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
		if got := (Bucket{}).dueTime(record.Object, false); got != c.want {
			t.Errorf("%s: due at %d, want %d", name, got, c.want)
		}
	}
}
