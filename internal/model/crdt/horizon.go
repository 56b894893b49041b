package crdt

import (
	"slices"

	"cartwheel/vclock"
)

// RemembersUpdatesSince reports whether the ledgers of o have each update in its history that was applied at or after the
// given time, in Unix milliseconds. That time must be less than a day ago.
func RemembersUpdatesSince(o vclock.Object, since int64) bool {
	states := decodeLedgers(o)
	hasLostLedger := len(states) < len(o.Siblings)
	mayHaveForgotten := func(s *state) bool { return !s.remembersSince(since) }

	return !hasLostLedger && !slices.ContainsFunc(states, mayHaveForgotten)
}

func (s *state) remembersSince(since int64) bool {
	if hasAllOperations := uint64(len(s.ledger)) == countUnseen(s.clock, nil); hasAllOperations {
		return true
	}

	// One large operation can empty the ledger of a map, which a stale replica then fills with older entries.
	if s.typ == Map {
		return false
	}

	// An older entry shows that the value has not started again, and a newer entry leaves only a full ledger.
	newer := slices.IndexFunc(s.ledger, func(e ledgerEntry) bool { return e.time < since })
	return newer >= 0 && newer < ledgerOperations
}

// ShowsUpdatesAfter reports whether the ledgers of o have every update that the clock before does not cover.
func ShowsUpdatesAfter(before vclock.Clock, o vclock.Object) bool {
	for i := range o.Siblings {
		sibling := &o.Siblings[i]
		if before.Covers(sibling.Dot) {
			continue
		}

		t := TypeOfContent(sibling.ContentType)
		if t == None || !visitNewRequests(encodedState(sibling), t, before, func(*ledgerEntry) {}) {
			return false
		}
	}
	return true
}
