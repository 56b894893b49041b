package crdt

import (
	"slices"

	"cartwheel/vclock"
)

// A legacy counter lives in an ordinary bucket, where its key may also hold plain values. Its delete
// is therefore a plain write, whose tombstone replaces the siblings that the context covers. That
// alone would not remove the total:
//
//  1. A client reads the state A1, which has the total 1000.
//  2. Another client adds 1. The state A2 replaces A1, and has the total 1001.
//  3. The first client deletes with the context {A:1}, which does not cover A2.
//
// The delete thus stores a second tombstone, whose state cancels the increments that the context
// covers. The join of that state and A2 has the total 1.

// LegacyCounter returns the object with only those siblings that are states of a counter. ok is
// false if there are none.
func LegacyCounter(o vclock.Object) (counter vclock.Object, ok bool) {
	counter.Clock = o.Clock
	for i := range o.Siblings {
		if isOwnState(&o.Siblings[i], Counter) {
			counter.Siblings = append(counter.Siblings, o.Siblings[i])
		}
	}
	return counter, len(counter.Siblings) > 0
}

// CancelLegacyCounter returns the second tombstone for the plain delete del, given the result of
// [LegacyCounter] before that delete. The tombstone replaces no sibling. After an error, the delete
// must not be stored, because it would keep the total.
//
// A full disk has no room for the states that the replica lacks, and must still accept deletes. With
// isDiskFull, that part of the removal is therefore deferred instead of refused.
func CancelLegacyCounter(counter vclock.Object, del *vclock.Write, isDiskFull bool) (vclock.Write, error) {
	context := del.Context.Unmarked()
	if !counter.Clock.Descends(context) && !isDiskFull {
		return vclock.Write{}, errContextAhead
	}

	s := joinAll(Counter, counter, allSections)
	if err := s.applyRemovals(&Update{Operation: Delete(Counter), Context: context, HasContext: true}, unseenCopies{}); err != nil {
		return vclock.Write{}, err
	}

	now := del.Time.Wall().UnixMilli()
	s.pruneCancellations(vclock.Actor{}, now)

	var missing []deferredRemoval
	for _, dot := range context {
		if !counter.Clock.Covers(dot) {
			missing = append(missing, deferredRemoval{through: dot, time: now})
		}
	}
	s.addDeferred(missing)

	// The operations that the context does not cover stay in their own siblings.
	s.clock = context
	s.entries = nil
	s.ledger = slices.DeleteFunc(s.ledger, func(e ledgerEntry) bool { return !context.Covers(e.dot) })

	// Reads of the plain object show the latest tombstone, which must be the plain one.
	return s.asTombstone(del.Time - 1), nil
}

// WithoutDeletesOf prepares an object for the plain put w. If w is a saved copy of a counter,
// the result lacks the tombstones that would remove the increments of that state. The clock is
// unchanged, so the put replaces those tombstones on all replicas.
func WithoutDeletesOf(o vclock.Object, w *vclock.Write) vclock.Object {
	if w.ContentType != Counter.ContentType() {
		return o
	}
	saved, err := decodeState(w.Value, Counter, 0)
	if err != nil {
		return o // A client can store any bytes under this content type.
	}

	o.Siblings = slices.DeleteFunc(slices.Clone(o.Siblings), func(s vclock.Sibling) bool {
		return s.Deleted && SharesOperations(&s, saved.clock)
	})
	return o
}
