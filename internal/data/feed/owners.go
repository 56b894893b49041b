package feed

import (
	"slices"

	"cartwheel/internal/cluster"
	"cartwheel/internal/data/props"
	"cartwheel/ring"
)

// A reader does without some logs, because other owners have logged the same writes. This file has the rules for the changes
// of owners after which that would no longer be true.

// keepsTooFewOwners reports whether a membership change keeps so few owners of a partition that a reader may do without all
// their logs, and that a quorum read may miss all their replicas. The new owners must then log their copies, because the
// owners that leave may never get a write that only the remaining ones have. The ring must be in the copying stage.
func keepsTooFewOwners(r *ring.Ring, partition uint16, nVal int) bool {
	owners := r.ReadOwners(partition, nVal)
	staying := 0
	for _, m := range owners {
		if r.Also().Owns(m, partition, nVal) && !r.Members()[m].Dead {
			staying++
		}
	}

	tolerated := toleratedLosses(len(owners))
	needsAllOwners := tolerated == 0
	return !needsAllOwners && staying <= tolerated
}

// hasReadOnlyOwner reports whether a current owner of a partition cannot store writes. Any other owner that stays must get and
// log all writes before a membership change switches. A read-only owner is excused, and may leave in a later change without
// them, so the new owners must log their copies in its place. The ring must be in the copying stage.
func hasReadOnlyOwner(v *cluster.View, partition uint16, nVal int) bool {
	owners := v.Ring.ReadOwners(partition, nVal)
	needsAllOwners := toleratedLosses(len(owners)) == 0
	return !needsAllOwners && slices.ContainsFunc(v.ReadOnly, func(m int) bool { return slices.Contains(owners, m) })
}

// isMoving reports whether a membership change in progress gives a partition other owners.
func isMoving(r *ring.Ring, partition uint16, nVal int) bool {
	other := r.Also()
	return other != nil && !slices.Equal(r.ReadOwners(partition, nVal), other.Owners(partition, nVal))
}

// raiseHidesWrites reports whether a reader that knows only a later n_val might do without all the logs that have a write
// from before a change of n_val. The rule also holds for a series of raises, of which either the first or the last counts.
func raiseHidesWrites(before, after int) bool {
	const usualOwners = 3
	return after > before && (before < usualOwners || toleratedLosses(after) >= usualOwners)
}

// endLogsAfterRaises starts new logs for the buckets whose n_val has been raised too far since the properties before. That
// ends their cursors. A cursor cannot tell that n_val was lowered and raised again while its client was disconnected.
func (s *Service) endLogsAfterRaises(before, after *props.Set) error {
	if before == after {
		return nil
	}

	for _, scope := range after.ChangedSince(before) {
		nValOf := func(set *props.Set) int { return set.Bucket(scope.Type, scope.Bucket).NVal }
		_, formerRetention := before.ChangeFeed(scope.Type, scope.Bucket)
		if formerRetention == 0 || !raiseHidesWrites(nValOf(before), nValOf(after)) {
			continue
		}

		logScope, _ := after.ChangeFeed(scope.Type, scope.Bucket)
		if err := s.cfg.Store.ReplaceChangeLog(logScope.NamePrefix()); err != nil {
			return err
		}
	}
	return nil
}
