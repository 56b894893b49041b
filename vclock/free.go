package vclock

import "slices"

// A record may have to stay long after its values have expired. Freeing such a record replaces each
// value with a tombstone, so that only the history takes space. Unlike the tombstone of a delete,
// that tombstone takes the place of its value in last-write-wins order. It hides exactly the older
// values that the expired value hid, and loses to every newer value.
//
//	before   clock {A:2}                       A2 "milk", written at 10:00 by the request X
//	after    clock {A:2, A':2, marker of X}    A'2 tombstone, written at 10:00 by the request X'
//
// The tombstone depends only on its value, so replicas that free a value independently stay equal.

// Freed returns an object that supersedes o, and has a tombstone in place of each value. keep
// returns the metadata for the tombstone of a value, and must depend only on that value.
//
// ok is false if o has no value, or if a tombstone would not get an unused dot and request id.
func (o Object) Freed(keep func(value *Sibling) []Pair) (freed Object, ok bool) {
	if o.Conflicts() > 0 {
		return Object{}, false
	}

	clock := o.Clock
	siblings := slices.Clone(o.Siblings)
	var markers Clock
	for i := range siblings {
		value := &siblings[i]
		if value.Deleted {
			continue
		}

		tombstone := Sibling{
			Dot: value.Dot.freed(), RequestID: value.RequestID.Freed(),
			Time: value.Time, Expiry: value.Expiry, Deleted: true, Meta: keep(value),
		}
		if tombstone.Dot.Actor.Run == 0 || o.hasSeen(&tombstone) {
			return Object{}, false
		}

		clock = clock.Join(Clock{tombstone.Dot})
		markers = value.appendMarker(markers)
		siblings[i] = tombstone
		ok = true
	}

	stamp := o.Clock.latestWriteStamp()
	for i := range markers {
		markers[i].Counter = markers[i].Counter&^markTimeMask | stamp
	}
	clock = clock.withMarkers(markers).stampMarkers(o.LatestTime()).trimMarkers()

	slices.SortFunc(siblings, func(s, t Sibling) int { return s.compare(&t) })
	return Object{Clock: clock, Siblings: siblings}, ok
}

// IsFreed reports whether a stored sibling is the tombstone of an expired value. The tombstone of a
// delete has no expiry.
func (s *Sibling) IsFreed() bool { return s.Deleted && s.Expiry != 0 }

// freed returns the dot of the tombstone that frees the value with the dot d. Runs are random, so no
// process has the adjacent run, and the new dot breaks ties between equal times as d does. A key that
// is freed repeatedly gains only one clock entry for each actor.
func (d Dot) freed() Dot {
	d.Actor.Run ^= 1
	return d
}

// Freed returns the request id of the tombstone that frees the value of this request. It differs
// from id, because a retry would otherwise seem to reuse its id for other content. It is an
// idempotency key if id is one, so the record is kept for as long as before. Freed is its own inverse.
func (id RequestID) Freed() RequestID {
	if id == (RequestID{}) {
		return id
	}

	const pattern = 0xa5
	for i := len(idempotencyKeyPrefix); i < len(id); i++ {
		id[i] ^= pattern
	}
	return id
}

// latestWriteStamp returns the time field of the newest marker that counts towards maxMarkedWrites,
// or markUnstored. A marker with that time does not displace the markers of an earlier write.
func (c Clock) latestWriteStamp() uint64 {
	stamp := uint64(markUnstored)
	for _, d := range c {
		if d.IsMark() && d.Counter&markRepeated == 0 {
			stamp = max(stamp, d.Counter&markTimeMask)
		}
	}
	return stamp
}

// KnowsRequestsOf reports whether o, a successor of earlier, recognizes a retry of every request
// that earlier recognizes. It may not, because a clock has room for only so many markers.
func (o Object) KnowsRequestsOf(earlier Object) bool {
	isForgotten := func(s Sibling) bool {
		return s.RequestID != RequestID{} && !o.HasRequest(s.RequestID) && !o.Clock.hasMarker(s.RequestID)
	}
	return o.Clock.coversAll(earlier.Clock) && !slices.ContainsFunc(earlier.Siblings, isForgotten)
}
