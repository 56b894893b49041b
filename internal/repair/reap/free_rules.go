package reap

import (
	"slices"
	"time"

	"cartwheel/internal/model/crdt"
	"cartwheel/internal/model/register"
	"cartwheel/vclock"
)

// minFreedBytes is the least size of the values that a round frees. The tombstones of smaller values
// would save too little to pay for a second round.
const minFreedBytes = 256

// freeTime returns the time that must lie Config.After in the past before a round may free the values
// of o, or never. All values must have expired, whatever the properties of their bucket are.
func freeTime(o vclock.Object) int64 {
	if isTombstone(o) || o.ValueBytes() < minFreedBytes {
		return never
	}
	return Bucket{}.deadFrom(o)
}

// freeingKeepsRequests reports whether o can be freed, and then still recognizes the same retries.
func freeingKeepsRequests(o vclock.Object) bool {
	if register.Is(o) {
		return true // The Paxos round keeps the request table.
	}
	freed, ok := o.Freed(crdt.FreedMeta)
	return ok && freed.KnowsRequestsOf(o)
}

// isFreedByDrop reports whether a bucket drop with the cutoff before frees the values of o.
//
// The drop needs no proof and no agreement between clocks, because it may delete every value that
// was written up to its cutoff. The tombstones replace only such values, and lose to all later ones.
func (b Bucket) isFreedByDrop(o vclock.Object, before, now int64) bool {
	isNewer := func(s vclock.Sibling) bool { return !s.Deleted && writeTime(&s) > before }
	if isTombstone(o) || !o.Expires() || slices.ContainsFunc(o.Siblings, isNewer) {
		return false
	}

	// An operation after the cutoff extends the life of a concurrent state that had not expired by then.
	if crdt.TypeOf(o) != crdt.None {
		now = min(now, before)
	}
	return !o.Lives(time.UnixMilli(now), b.LastWriteWins)
}
