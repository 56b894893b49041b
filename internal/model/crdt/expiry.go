package crdt

import (
	"slices"
	"time"

	"cartwheel/vclock"
)

// A value expires as a whole, but its expiry time is stored in each sibling. An update without an
// expiry time copies the time that its replica knows. Of concurrent siblings, the latest time applies.
//
// A sibling without any time needs a rule of its own, because its replica may only have missed the time:
//
//  1. n1 stores a new set that expires in an hour.
//  2. The fallback node n4, which has no copy of the set, adds an element.
//  3. n4 delivers its hint. The set must still expire.
//
// Such a sibling therefore takes the time of the others. An update that clears the time stores Never instead of no time.
//
// If the hint arrives after the hour, the set has expired, and no client has renewed it. Only the element of n4 remains. A later
// expiry time does not bring the set back either, because state.since then moves to the update that sets this time.

// Never is the expiry time of a value whose expiry was cleared. It is the last millisecond of the year 9999.
const Never int64 = 253_402_300_799_999

// sharesExpiry reports whether the values of o that have no expiry time take the given time, which is the latest one in o.
// A time that has passed is not shared, because a merge must not end a value that clients can still read.
func sharesExpiry(t Type, o vclock.Object, expiry int64, now time.Time) bool {
	if expiry <= now.UnixMilli() {
		return false
	}

	i := slices.IndexFunc(o.Siblings, func(s vclock.Sibling) bool { return !s.Deleted && s.Expiry == expiry })
	expiring, err := decodeSibling(&o.Siblings[i], t, ledgerSections)
	if err != nil {
		return false
	}

	return !slices.ContainsFunc(o.Siblings, func(sibling vclock.Sibling) bool {
		if !lacksExpiry(sibling) {
			return false
		}
		s, err := decodeSibling(&sibling, t, ledgerSections)
		return err != nil || s.mayHaveDeleted(expiring)
	})
}

func lacksExpiry(s vclock.Sibling) bool { return !s.Deleted && s.Expiry == 0 }
func willExpire(s vclock.Sibling) bool  { return !s.Deleted && s.Expiry != 0 && s.Expiry != Never }

// mayHaveDeleted reports whether the state may include a delete that the other state lacks.
// The state is then a new value, to which the expiry time of the old value does not apply.
func (s *state) mayHaveDeleted(expiring *state) bool {
	if s.since <= expiring.since {
		return false // The other has got its expiry time while this value existed.
	}

	other := expiring.clock
	deleteChecksum := Delete(s.typ).checksum

	var remembered uint64
	for i := range s.ledger {
		switch e := &s.ledger[i]; {
		case other.Covers(e.dot):
		case e.checksum == deleteChecksum:
			return true
		default:
			remembered++
		}
	}

	var operations uint64
	for _, dot := range s.clock {
		operations += dot.Counter - min(dot.Counter, other.Get(dot.Actor))
	}

	hasForgottenSome := remembered < operations
	return hasForgottenSome && overlap(s.clock, other)
}

// overlap reports whether some operation is covered by both clocks.
func overlap(a, b vclock.Clock) bool {
	return slices.ContainsFunc(a, func(d vclock.Dot) bool { return b.Get(d.Actor) > 0 })
}

// SettleExpiry returns the record that a replica stores after a merge. If a sibling takes the expiry time of another, the
// result has their join as one sibling with that time, next to the dormant ones. Lists and reaping see only the times of the siblings.
func SettleExpiry(record vclock.Record, actors *vclock.Actors, now time.Time) vclock.Record {
	o := record.Object
	isMixed := o.Expires() && slices.ContainsFunc(o.Siblings, lacksExpiry)
	if !isMixed || hasFreedState(o) {
		return record
	}

	t := TypeOf(o)
	isForeign := func(s vclock.Sibling) bool { return !s.Deleted && !isOwnState(&s, t) }
	if t == None || slices.ContainsFunc(o.Siblings, isForeign) {
		return record
	}

	v, err := readValue(t, o, now, allSections)
	if err != nil || v.Expiry == 0 {
		return record // The value does not expire, so the times of its siblings do no harm.
	}

	dormant := findDormant(t, o, Survey{}, now)
	settled := v.state.supersede(record, dormant, o.LatestTime()+1, actors)
	sibling := &settled.Object.Siblings[0]
	v.state.clock = v.state.clock.Join(vclock.Clock{sibling.Dot})
	storeState(sibling, t, v.state.encode(), !v.Exists())
	if v.Exists() {
		sibling.Expiry = v.Expiry
	}

	settled.Object.Siblings = dormant.addTo(settled.Object.Siblings)
	return settled
}
