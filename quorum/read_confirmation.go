package quorum

import "slices"

// This file has the read that follows the precheck of a retry whose write was applied and has been
// replaced. Such a retry is acknowledged without storing anything, so read repair must reach the
// quorums that the write asks for. Otherwise a read could be stale, although R+W>N:
//
//  1. A bucket has r=1 and w=3, and n3 is cut off with the value "water".
//  2. The writes "milk" and "eggs" fail, but n1 and n2 have stored them.
//  3. The retry of "milk" finds that it has been replaced. If it succeeded, n3 would still return "water".

// NeedsConfirmation reports whether such a retry reads with the quorums of its write, given the plan
// and the receipt of its precheck.
func (w *PlannedWrite) NeedsConfirmation(precheck *ReadPlan, read Receipt) bool {
	// Only the search for an earlier attempt waits for its repairs. Any other receipt may count owners that lack the write.
	if !precheck.Reasons.Has(ForRetry) {
		return true
	}

	if w.AcceptsOneReplica(read.Primaries > 0) {
		return false
	}

	// A read repairs only owners.
	if read.Fallbacks > 0 || w.PW != 0 || w.mayLackZoneMajority(precheck) {
		return true
	}

	// The precheck has repaired a majority, which may be only two of the next owners while N is lowered.
	repaired := min(read.Replicas, 2)

	// The receipt does not say how many of its replicas are in the zone of a local write.
	mayCountOtherZones := w.CountsOneZone(w.PerZone) && !read.Local
	if mayCountOtherZones {
		repaired = 1
	}

	needed := greatestCount(w.W, w.DW, w.NodeConfirms)
	return needed == LevelAll || int(needed) > repaired
}

// mayLackZoneMajority reports whether the write needs the majority of a zone that its precheck has
// not counted. A majority of the whole cluster may include only one owner of a zone.
func (w *PlannedWrite) mayLackZoneMajority(precheck *ReadPlan) bool {
	if precheck.R.IsZoned() {
		return false // The precheck has counted zones itself.
	}
	if w.PerZone {
		return !w.CountsOneZone(true)
	}
	return w.W.IsZoned() || w.DW.IsZoned()
}

// repairWriteQuorums makes a read count the same owners as its write, and need as many of them.
// It needs at least a majority, which overlaps with the owners that the precheck has repaired.
func (p *ReadPlan) repairWriteQuorums(w *PlannedWrite) {
	p.RepairBefore = true
	p.Sloppy = false
	p.NotFoundOK = true
	p.WantedR = 0
	p.PR = w.PW

	// A level with zones leaves no room for a number in R, and NodeConfirms counts the same votes.
	p.NodeConfirms = greatestCount(w.W, w.DW, w.NodeConfirms)

	switch w.writeScope() {
	case everyZone:
		p.R = LevelEachQuorum
	case ownZone:
		p.R = LevelLocalQuorum
	default:
		p.R = LevelQuorum.AtLeast(greatestCount(w.W, w.DW), w.Replicas)
	}
}

// greatestCount returns LevelAll if it is among the levels, and otherwise the greatest number, or 0.
func greatestCount(levels ...Level) Level {
	if slices.Contains(levels, LevelAll) {
		return LevelAll
	}
	return max(0, slices.Max(levels))
}
