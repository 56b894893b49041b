package vclock

import (
	"slices"
	"time"
)

// Expiry is evaluated only when a value is read. Merges, digests and repair treat it as opaque
// data, so replicas converge even if their wall clocks differ.

// Expires reports whether any sibling has an expiry time. Most objects have none, so their readers
// do not need the current time.
func (o Object) Expires() bool {
	for i := range o.Siblings {
		if o.Siblings[i].Expiry != 0 {
			return true
		}
	}
	return false
}

// At returns the object as a reader sees it at the given time, with a tombstone in place of each
// expired value. In a last-write-wins bucket, an expired winner therefore hides older values just
// as a delete does.
//
// The result is only for readers. It must not be stored or merged, because a dot must always
// identify the same value.
func (o Object) At(now time.Time) Object {
	visible, copied := o, false
	for i := range o.Siblings {
		if s := &o.Siblings[i]; o.isExpired(s, now.UnixMilli()) {
			if !copied {
				visible.Siblings, copied = slices.Clone(o.Siblings), true
			}
			visible.Siblings[i] = Sibling{Dot: s.Dot, RequestID: s.RequestID, Time: s.Time, Expiry: s.Expiry, Deleted: true}
		}
	}
	return visible
}

// isExpired reports whether the value s has expired at now, in Unix milliseconds. A write that was
// applied twice may have two expiry times, because each attempt computes its own from the TTL. The
// earlier time applies to both siblings.
func (o Object) isExpired(s *Sibling, now int64) bool {
	if s.Expiry == 0 || s.Deleted {
		return false
	}
	return s.Expiry <= now ||
		slices.ContainsFunc(o.Siblings, func(t Sibling) bool { return t.Expiry != 0 && t.Expiry <= now && t.SameWrite(s) })
}

// Lives reports whether a read at the given time finds a value that is neither deleted nor expired.
// If lastWins is set, only the last-write-wins value counts.
func (o Object) Lives(now time.Time, lastWins bool) bool {
	o = o.At(now)
	if lastWins {
		last, ok := o.Winner()
		return ok && !last.Deleted
	}
	return slices.ContainsFunc(o.Siblings, func(s Sibling) bool { return !s.Deleted })
}

// WithoutHidden returns the object without its tombstones and expired values. The clock is
// unchanged, so a put on the result replaces those siblings as if the client had read them.
func (o Object) WithoutHidden(now time.Time) Object {
	kept := slices.DeleteFunc(slices.Clone(o.Siblings), func(s Sibling) bool { return s.Deleted || o.isExpired(&s, now.UnixMilli()) })
	return Object{Clock: o.Clock, Siblings: kept}
}
