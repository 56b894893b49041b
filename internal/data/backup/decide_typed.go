package backup

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"math"
	"slices"

	"cartwheel/internal/model/crdt"
	"cartwheel/vclock"
)

// decideInBucket calls decideTyped if saved is a value of the data type t, which is the data type
// that the key can have. It calls decide for any other object.
func (p *restorePolicy) decideInBucket(saved, current vclock.Object, t crdt.Type, lastWriteWins bool) (vclock.Object, Outcome) {
	// A client can store any bytes under the content type of a counter, even the bytes of a state.
	// Operations never give a state a request ID or metadata.
	isPlainValue := func(s vclock.Sibling) bool {
		return !s.Deleted && (s.RequestID != vclock.RequestID{} || len(s.Meta) > 0)
	}
	if t != crdt.None && crdt.TypeOf(saved) == t && !slices.ContainsFunc(saved.At(p.now).Siblings, isPlainValue) {
		if value, err := crdt.Read(t, saved, p.now); err == nil {
			return p.decideTyped(saved, current, value)
		}
	}
	return p.decide(saved, current, lastWriteWins)
}

// decideTyped is like decide for a saved object that has the given value of a data type. It judges
// objects by the join of their siblings, because the siblings can be live although they have removed
// each other's content.
func (p *restorePolicy) decideTyped(saved, current vclock.Object, value crdt.Value) (vclock.Object, Outcome) {
	joined, changed := vclock.MergeOrLater(current, saved)
	// The time of a state says nothing about the age of its increments and elements.
	lived, reaped := value.Exists(), p.mayHaveReaped(saved, current, 0)
	unseen := func(s vclock.Sibling) bool { return !s.Deleted && !current.Clock.Covers(s.Dot) }
	switch {
	case lived && reaped && slices.ContainsFunc(saved.Siblings, unseen):
		// If the key has started again from nothing, a merge would add the deleted value to it.
		if p.hasValue(value.Type, current) {
			return vclock.Object{}, Rewritten
		}
		return p.reviveIfAsked(joined, current, value, vclock.Object{}, Reaped)
	case lived && !p.hasValue(value.Type, joined):
		return p.reviveIfAsked(joined, current, value, joined, Deleted)
	case lived && p.foreign && p.currentEpoch > 0 && current.Missing():
		// An earlier restore may have created the key, and an owner that is down may still have its tombstone.
		return p.reviveIfAsked(joined, current, value, joined, Restored)
	case !lived && reaped:
		return vclock.Object{}, Unchanged
	case changed:
		return joined, Restored
	case lived && p.revive && !p.hasSameValue(joined, value):
		return joined, Rewritten // The key may have been deleted before it got its current value.
	}
	return joined, Unchanged
}

// hasValue reports whether o has a value of the data type t, or a plain value that has replaced it.
func (p *restorePolicy) hasValue(t crdt.Type, o vclock.Object) bool {
	v, err := crdt.Read(t, o, p.now)
	return err != nil || v.Exists()
}

func (p *restorePolicy) hasSameValue(o vclock.Object, want crdt.Value) bool {
	v, err := crdt.Read(want.Type, o, p.now)
	return err == nil && v.Exists() && bytes.Equal(v.AppendJSON(nil), want.AppendJSON(nil))
}

// reviveIfAsked revives the value if p.revive is set, and otherwise returns its last two arguments.
// It also returns them for a counter that concurrent increments have taken beyond 64 bits, which no
// operation can write. The report then lists the key as deleted or reaped.
func (p *restorePolicy) reviveIfAsked(joined, current vclock.Object, value crdt.Value, otherwise vclock.Object, outcome Outcome) (vclock.Object, Outcome) {
	if p.revive {
		if revived, err := p.reviveTyped(joined, current, value); err == nil {
			return revived, Revived
		}
	}
	return otherwise, outcome
}

// reviveTyped returns an object that supersedes joined, the merge of the saved and current objects,
// and that has the saved value as one operation of a new actor. The saved state itself is useless,
// because a tombstone would remove the entries whose dots it covers.
func (p *restorePolicy) reviveTyped(joined, current vclock.Object, value crdt.Value) (vclock.Object, error) {
	operation, err := value.AsOperation()
	if err != nil {
		return vclock.Object{}, err
	}
	replica := crdt.Replica{
		Actors: vclock.NewActors(p.randomID() | 1), Time: max(joined.LatestTime(), p.stamp) + 1, Now: p.now, MaxBytes: math.MaxInt64,
	}
	// The delete cancels the saved shares of counters. They then count only once, even if a later
	// version of them arrives, for example from a newer backup.
	record, _, err := crdt.Apply(vclock.Record{Object: joined}, &crdt.Update{Operation: crdt.Delete(value.Type)}, replica)
	if err != nil {
		return vclock.Object{}, err
	}
	replica.Time++
	record, _, err = crdt.Apply(record, &crdt.Update{
		Operation: operation, RequestID: p.reviveRequestID(current), Retry: true, Expiry: value.Expiry, Precision: crdt.MaxPrecision,
	}, replica)
	return record.Object, err
}

// reviveRequestID returns the request ID that concurrent restores share, so that the ledger cancels
// the increments of all but one of them. The ID changes with the next delete, because the ledger
// outlives a delete. The reap epoch tells two deletes apart only if no tombstone is left, because the
// epoch also advances for other keys.
func (p *restorePolicy) reviveRequestID(current vclock.Object) vclock.RequestID {
	text := fmt.Appendf(nil, "revive %v", current.Clock.Unmarked())
	if current.Missing() {
		text = fmt.Appendf(text, " %d", p.currentEpoch)
	}
	id := sha256.Sum256(text)
	id[0] = 0 // The ID must not look like an idempotency key, which would delay reaping.
	return vclock.RequestID(id[:16])
}
