package crdt

import (
	"slices"
	"time"

	"cartwheel/vclock"
)

// An expired state may belong to a value that the other side of a network partition has renewed:
//
//  1. The set ["milk"] expires at noon. Before noon, one side adds "jam" with a new expiry time, and the other adds "tea".
//  2. After noon, the second side adds "salt", and shows ["salt"].
//  3. The partition heals. The set has been alive all along, so it must have all four elements.
//
// The update in step 2 therefore neither replaces the expired sibling nor covers its operations in the new state's clock,
// which would remove them from the other side. Such a sibling is dormant. It becomes a part of the value again if a renewal
// arrives (see expiryCutoff), and an update replaces it once a survey has ruled out a renewal.

// A value does not start again while its key has this many dormant states, or while they take this multiple of the size limit.
const (
	maxDormant          = 64
	maxDormantSizeRatio = 4
)

// dormantState is a sibling that has expired and is not a part of the value.
type dormantState struct {
	sibling vclock.Sibling
	state   *state
}

// dormantStates are the siblings that an update must keep.
type dormantStates []dormantState

// findDormant returns the expired states of o that a renewal could still make a part of the value.
func findDormant(t Type, o vclock.Object, survey Survey, now time.Time) dormantStates {
	cutoff := expiryCutoff(o, now.UnixMilli())

	var endedBy int64
	if survey.Reach >= AllAcknowledged {
		endedBy = expiryCutoff(o, survey.Began)
	}

	var dormant dormantStates
	for i := range o.Siblings {
		sibling := &o.Siblings[i]
		if !hasExpired(sibling, cutoff) || hasExpired(sibling, endedBy) {
			continue
		}

		s, err := decodeSibling(sibling, t, allSections)
		if isPlainValue := err != nil || !s.clock.Covers(sibling.Dot); !isPlainValue {
			dormant = append(dormant, dormantState{*sibling, s})
		}
	}
	return dormant
}

// dropRemovedByExpired drops the entries that a state which had expired at cutoff has removed or replaced. A replica that
// has missed the expiry time may have missed those operations too, and an expiry must not undo them.
func (s *state) dropRemovedByExpired(o vclock.Object, cutoff int64) {
	for i := range o.Siblings {
		sibling := &o.Siblings[i]
		if len(s.entries) == 0 || !hasExpired(sibling, cutoff) {
			continue
		}

		expired, err := decodeSibling(sibling, s.typ, valueSections)
		if isPlainValue := err != nil || !expired.clock.Covers(sibling.Dot); !isPlainValue {
			s.dropRemovedBy(expired)
		}
	}
}

// dropRemovedBy applies the removals of the other state to s, and takes none of its content.
func (s *state) dropRemovedBy(other *state) {
	s.entries = slices.DeleteFunc(s.entries, func(e entry) bool {
		_, isKept := slices.BinarySearchFunc(other.entries, e, func(a, b entry) int { return compareEntries(&a, &b) })
		return !isKept && other.clock.Covers(e.dot)
	})

	r := remover{state: s}
	for _, removal := range other.deferred {
		r.removeCovered(removal.path, vclock.Clock{removal.through})
	}
	r.finish()

	s.addCancellations(slices.DeleteFunc(other.cancelled, func(c cancellation) bool {
		_, hasShare := s.shareOf(c.path, c.actor)
		return c.duplicate || !hasShare
	}))
}

// splitDeleted separates the states of which the update removes every operation. Nothing of those can return.
func (d dormantStates) splitDeleted(u *Update) (deleted, kept dormantStates) {
	for _, dormant := range d {
		coversState := !u.isLimitedByContext() || u.Context.Descends(dormant.state.clock)
		if u.IsDelete() && coversState {
			deleted = append(deleted, dormant)
		} else {
			kept = append(kept, dormant)
		}
	}
	return deleted, kept
}

// joinInto returns the join of s and the states, for a delete that removes their entries. The life of s does not change.
func (d dormantStates) joinInto(s *state) *state {
	if len(d) == 0 {
		return s
	}

	for _, dormant := range d {
		dormant.state.since = 0
		s = joinCopies(s, dormant.state)
	}
	s.settle()
	return s
}

// checkRoom returns an error if the key has no room for another life of its value. The error must be final, because a
// fallback node has no dormant states, and would accept the update.
func (d dormantStates) checkRoom(maxBytes int64) error {
	var bytes int64
	for i := range d {
		bytes += int64(len(d[i].sibling.Value))
	}
	if len(d) < maxDormant && bytes/maxDormantSizeRatio < maxBytes {
		return nil
	}

	return newError(ErrTooLarge, "the value has expired %d times while members that did not reply in time could have renewed it, and the key has "+
		"no room for more expired content, so nothing was changed; bring those members back or remove them, or delete the key", len(d))
}

// clockWithout returns the object's clock without the actors of which a dormant state has operations that s lacks.
func (d dormantStates) clockWithout(object vclock.Clock, s *state) vclock.Clock {
	if len(d) == 0 {
		return object
	}

	return slices.DeleteFunc(slices.Clone(object), func(dot vclock.Dot) bool {
		isAhead := func(dormant dormantState) bool { return dormant.state.clock.Get(dot.Actor) > s.clock.Get(dot.Actor) }
		return slices.ContainsFunc(d, isAhead)
	})
}

// addTo returns the siblings together with the dormant ones, in the order of their dots.
func (d dormantStates) addTo(siblings []vclock.Sibling) []vclock.Sibling {
	for i := range d {
		siblings = append(siblings, d[i].sibling)
	}
	slices.SortStableFunc(siblings, func(a, b vclock.Sibling) int { return a.Dot.Compare(b.Dot) })
	return siblings
}

// deferRemovals records in s what the update removes from the dormant states, which cannot change under their dots.
// Every renewal that brings such a state back also includes s.
func (d dormantStates) deferRemovals(u *Update, s *state, now int64) error {
	var added []deferredRemoval
	for _, dormant := range d {
		context := dormant.state.clock
		if u.isLimitedByContext() {
			context = u.Context.Unmarked()
		}

		r := remover{state: dormant.state}
		for _, removal := range u.removals {
			for _, e := range r.entriesIn(removal.path) {
				through := min(context.Get(e.dot.Actor), dormant.state.clock.Get(e.dot.Actor))
				if dot := (vclock.Dot{Actor: e.dot.Actor, Counter: through}); through > 0 && !s.clock.Covers(dot) {
					added = append(added, deferredRemoval{removal.path, dot, now})
				}
			}

			r.removeCovered(removal.path, context)
			if r.keepsTotal {
				return oldContextError(removal.path)
			}
		}
		s.addCancellations(r.cancellations)
	}

	s.addDeferred(added)
	return nil
}
