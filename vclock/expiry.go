package vclock

import (
	"slices"
	"time"
)

// Expiry is looked at only where a value is shown. Merges, digests and repair treat it as bytes, so replicas stay equal
// whatever their clocks say.

// Expires reports whether any value of the object has an end. Most have none, and their readers need no clock.
func (o Object) Expires() bool {
	for i := range o.Siblings {
		if o.Siblings[i].Expiry != 0 {
			return true
		}
	}
	return false
}

// At returns the object as readers see it at a time: a tombstone stands in the place of each value that has expired. So
// where the last write wins, an expired winner hides older values as a delete does.
//
// The result is for showing. It must not be stored or merged, since a dot stands for one value only.
func (o Object) At(now time.Time) Object {
	seen, copied := o, false
	for i := range o.Siblings {
		if s := &o.Siblings[i]; o.expired(s, now.UnixMilli()) {
			if !copied {
				seen.Siblings, copied = slices.Clone(o.Siblings), true
			}
			seen.Siblings[i] = Sibling{Dot: s.Dot, RequestID: s.RequestID, Time: s.Time, Expiry: s.Expiry, Deleted: true}
		}
	}
	return seen
}

// expired reports whether the write of s has ended. A write that was minted twice may have two ends, as each try counts a
// duration anew. The earlier end holds for both.
func (o Object) expired(s *Sibling, now int64) bool {
	if s.Expiry == 0 || s.Deleted {
		return false
	}
	return s.Expiry <= now ||
		slices.ContainsFunc(o.Siblings, func(t Sibling) bool { return t.Expiry != 0 && t.Expiry <= now && t.SameWrite(s) })
}

// Lives reports whether a reader finds a value at a time. lastWins says that the bucket shows only the last write.
func (o Object) Lives(now time.Time, lastWins bool) bool {
	o = o.At(now)
	if lastWins {
		last, ok := o.Winner()
		return ok && !last.Deleted
	}
	return slices.ContainsFunc(o.Siblings, func(s Sibling) bool { return !s.Deleted })
}

// WithoutHidden returns the object without its tombstones and the values that have expired. A put on the result replaces them,
// as if its client had read them.
func (o Object) WithoutHidden(now time.Time) Object {
	kept := slices.DeleteFunc(slices.Clone(o.Siblings), func(s Sibling) bool { return s.Deleted || o.expired(&s, now.UnixMilli()) })
	return Object{Clock: o.Clock, Siblings: kept}
}
