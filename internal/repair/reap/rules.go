package reap

import (
	"math"
	"slices"
	"time"

	"cartwheel/internal/model/crdt"
	"cartwheel/internal/model/register"
	"cartwheel/vclock"
)

// All times in this package are Unix milliseconds.
const (
	never = math.MaxInt64
	hour  = int64(time.Hour / time.Millisecond)
	day   = 24 * hour
)

// Bucket holds the properties of a bucket that affect reaping.
type Bucket struct {
	LastWriteWins bool          // reads return only the newest sibling
	MaxTTL        time.Duration // the longest lifetime that any value of the bucket has had, or 0 if unknown
	HoldsIDs      bool          // the records are stored request ids, which are counted for their limit
}

// writeTime returns when a sibling was written, in Unix milliseconds.
func writeTime(s *vclock.Sibling) int64 { return s.Time.Wall().UnixMilli() }

// invisibleFrom returns the time from which reads no longer return the sibling, or never if it is a
// value without an expiry.
func invisibleFrom(s *vclock.Sibling) int64 {
	if !s.Deleted && s.Expiry == 0 {
		return never
	}
	return max(writeTime(s), s.Expiry)
}

// mayBecomeReapable reports whether o could be reaped in some kind of bucket, because it has a
// tombstone, an expiring value or no siblings. Most objects have none of these, so their bucket
// need not be looked up.
func mayBecomeReapable(o vclock.Object) bool {
	for i := range o.Siblings {
		if s := &o.Siblings[i]; s.Deleted || s.Expiry != 0 {
			return true
		}
	}
	return len(o.Siblings) == 0 && !o.Missing()
}

// isTombstone reports whether o is a deleted key without any value.
func isTombstone(o vclock.Object) bool {
	return !o.Missing() && !slices.ContainsFunc(o.Siblings, func(s vclock.Sibling) bool { return !s.Deleted })
}

// deadFrom returns the time, in Unix milliseconds, from which reads return no value of o. It
// returns the constant never if a visible value has no expiry.
func (b Bucket) deadFrom(o vclock.Object) (at int64) {
	if last, ok := o.Winner(); ok && b.LastWriteWins {
		return invisibleFrom(&last)
	}
	for i := range o.Siblings {
		at = max(at, invisibleFrom(&o.Siblings[i]))
	}
	return at
}

// dueTime returns the time that must lie Config.After in the past before o may be reaped.
//
// Reaping also discards a key's request ids, and a client may retry a write with an Idempotency-Key
// much later. A write that the PreviousRelease has stored has no claim, so a record with such a write
// is kept for a day. A linearizable key is kept for as long as its request table has an entry.
func (b Bucket) dueTime(o vclock.Object) int64 {
	if register.Is(o) {
		return max(b.deadFrom(o), register.KeepUntil(o))
	}
	delaysReaping := func(s vclock.Sibling) bool {
		id := s.RequestID
		if s.IsFreed() {
			id = id.Freed() // This is the id of the freed value.
		}
		return id.IsLasting() && !o.IsBrief(id)
	}
	if crdt.HasIdempotencyKey(o) || slices.ContainsFunc(o.Siblings, delaysReaping) {
		return max(b.deadFrom(o), o.LatestTime().Wall().UnixMilli()+day)
	}
	return b.deadFrom(o)
}

// recheckTime returns when o must be read again even if it is not due, or never. Its bucket may
// switch to last-write-wins, in which a dead winner hides the other siblings. No commit announces
// that switch, so such a record is read once a day. lastRead may be 0.
func recheckTime(o vclock.Object, lastRead int64) int64 {
	if len(o.Siblings) < 2 {
		return never
	}
	return min(max(Bucket{LastWriteWins: true}.deadFrom(o), lastRead), never-day) + day
}

// ttlDropTime returns the time from which an owner may drop o without a round, or never. By then,
// every value that o has replaced has expired, even by a clock that is a day behind. The time is
// rounded up to a full hour, so that all owners drop the same records at the same time.
//
// A linearizable key always needs a round, because its owners must not drop it by their own clocks.
// So does a data type, because an unreachable replica can renew its content beyond any ttl.
func (b Bucket) ttlDropTime(o vclock.Object) int64 {
	at := max(Bucket{}.deadFrom(o), o.LatestTime().Wall().Add(b.MaxTTL).UnixMilli())
	if b.MaxTTL == 0 || at > never-2*day || register.Is(o) || crdt.TypeOf(o) != crdt.None {
		return never
	}
	return (at + day + hour - 1) / hour * hour
}
