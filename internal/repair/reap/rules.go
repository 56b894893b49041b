package reap

import (
	"math"
	"slices"
	"time"

	"cartwheel/vclock"
)

// Instants are unix milliseconds.
const (
	never = math.MaxInt64
	hour  = int64(time.Hour / time.Millisecond)
	day   = 24 * hour
)

// Bucket is what reaping needs of a bucket's properties.
type Bucket struct {
	LastWins bool          // only the last write is shown
	Bound    time.Duration // no value of the bucket has ever lived longer; 0 if that is not known
}

func written(s *vclock.Sibling) int64 { return s.Time.Wall().UnixMilli() }

// hidden returns from when on no reader is shown the sibling.
func hidden(s *vclock.Sibling) int64 {
	if !s.Deleted && s.Expiry == 0 {
		return never
	}
	return max(written(s), s.Expiry)
}

// mayEnd reports whether o ends in any kind of bucket. Most objects do not, and need no look at their bucket.
func mayEnd(o vclock.Object) bool {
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

// end returns from when on no reader is shown anything of o.
func (b Bucket) end(o vclock.Object) (at int64) {
	if last, ok := o.Winner(); ok && b.LastWins {
		return hidden(&last)
	}
	for i := range o.Siblings {
		at = max(at, hidden(&o.Siblings[i]))
	}
	return at
}

// due returns the instant that has to lie Config.After in the past before o may be reaped. With the record goes the
// knowledge of its requests, and a client may repeat one under an Idempotency-Key much later. So such a record stays for a
// day. named says that the store remembers such a write that is no longer in o.
func (b Bucket) due(o vclock.Object, named bool) int64 {
	if named || slices.ContainsFunc(o.Siblings, func(s vclock.Sibling) bool { return s.RequestID.IsLasting() }) {
		return max(b.end(o), o.LatestTime().Wall().UnixMilli()+day)
	}
	return b.end(o)
}

// lapse returns from when on an owner may drop o alone: all that o has replaced has expired then, also by a clock that is a
// day behind. It is a full hour, so that all owners drop the same bunch at the same time.
func (b Bucket) lapse(o vclock.Object) int64 {
	at := max(Bucket{}.end(o), o.LatestTime().Wall().Add(b.Bound).UnixMilli())
	if b.Bound == 0 || at > never-2*day {
		return never
	}
	return (at + day + hour - 1) / hour * hour
}
