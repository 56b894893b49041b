package vclock

import "slices"

// A late copy is a second copy of a write, which meets the other replicas only after they have
// replaced the first copy and dropped its marker:
//
//  1. n1 is cut off. It stores "milk" as A1, and fails to reach the quorum.
//  2. The client retries at n2, which stores "milk" as B1.
//  3. Other clients replace "milk", and write so often that the clock drops its marker.
//  4. The network heals, and nothing in n2's object shows that A1 has been replaced.
//
// n2 still remembers B1 outside the object, so it can leave A1 out of the merge. The merged clock
// covers A1, so every other replica then drops A1 too, whatever it remembers.
//
// See docs/design/causality.md#other-ways-to-merge-two-copies for the histories that a wider rule would get wrong.

// Recall returns the time of a copy of the sibling's write that a replica has seen being replaced.
// The replica's object must cover the dot of that copy. The result is 0 if it knows no such copy.
type Recall func(s Sibling) Time

// WithoutLateCopies returns merged, the result of merging other into o, without the late copies that
// the merge has added. It never drops the newest sibling.
func (o Object) WithoutLateCopies(other, merged Object, recall Recall) Object {
	newest := merged.LatestTime()
	isLate := func(s Sibling) bool {
		return s.Time < newest && o.couldDrop(&s) && o.hasSuperseded(&s, recall(s))
	}
	if !slices.ContainsFunc(merged.Siblings, isLate) {
		return merged
	}

	// If two retried writes have crossed, the late copy has replaced another copy of its own successor.
	// The merge has dropped that successor by its marker, so the late copy must stay.
	hasCrossed := func(s Sibling) bool { return other.Replaced(s.RequestID) && !other.Clock.Covers(s.Dot) }
	if slices.ContainsFunc(o.Siblings, hasCrossed) {
		return merged
	}

	merged.Siblings = slices.DeleteFunc(slices.Clone(merged.Siblings), isLate)
	return merged
}

// couldDrop holds the conditions for a late copy that need no memory.
func (o Object) couldDrop(s *Sibling) bool {
	hasRequestID := s.RequestID != RequestID{}
	return hasRequestID && !o.hasSeen(s) && !o.HasRequest(s.RequestID) && s.Time < o.LatestTime()
}

// hasSuperseded reports whether o has a successor of the write of s that is newer than s, given the
// time of the copy that o has replaced.
//
// A late copy may itself have replaced older values, including that successor. Without the copy,
// nothing would then be left of either write. Any sibling that is newer than the replaced copy may
// be the successor, so all those siblings must be newer than s.
func (o Object) hasSuperseded(s *Sibling, replaced Time) bool {
	// A value that has been rescued under a new dot keeps its time, and is no second attempt.
	isRescued := s.Time == replaced
	if replaced == 0 || isRescued {
		return false
	}

	mayBeOlderSuccessor := func(t Sibling) bool { return replaced < t.Time && t.Time <= s.Time }
	return !slices.ContainsFunc(o.Siblings, mayBeOlderSuccessor)
}

// MayFindLateCopy reports whether a replica with the object o might drop a sibling of other as a
// late copy. Only siblings that were written before the given time count.
func (o Object) MayFindLateCopy(other Object, before Time) bool {
	isCandidate := func(s Sibling) bool { return s.Time < before && o.couldDrop(&s) }
	if !slices.ContainsFunc(other.Siblings, isCandidate) {
		return false
	}

	// A clock with fewer markers has never dropped one.
	markers := len(o.Clock) - len(o.Clock.Unmarked())
	return markers >= maxMarkedWrites
}
