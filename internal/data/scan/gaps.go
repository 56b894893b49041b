package scan

import (
	"fmt"
	"slices"

	"cartwheel/internal/cluster"
	"cartwheel/internal/data/coverage"
	"cartwheel/internal/data/props"
	"cartwheel/ring"
)

// This file keeps the law of the package. Every stream and every fetch starts with checkGaps, and so
// does every replacement of an owner that has failed.

// checkGaps returns an *IncompleteError if the owners that can still be read may lack a write in any
// of the partitions. A partial read records those gaps instead. checkGaps also returns the current
// view, and errRingChanged if that view has another ring than the run.
func (r *run) checkGaps(partitions []uint16) (*cluster.View, error) {
	v := r.coordinator.cfg.View()
	if v == nil || v.Ring.Version() != r.view.Ring.Version() {
		return nil, errRingChanged
	}

	gaps := coverage.Gaps{}
	for _, p := range partitions {
		for i := range slices.Backward(r.readSets[p]) { // A gap names the highest n_val that it concerns.
			r.excludeDownOwners(v, p, i)
			if gap, hasGap := r.findGap(p, r.readSets[p][i], r.nVals[i]); hasGap {
				gaps.Add(p, r.nameNVal(gap, r.nVals[i]))
			}
		}
	}

	switch {
	case r.Gaps != nil:
		for p, gap := range gaps {
			r.Gaps.Add(p, gap)
		}
	case len(gaps) > 0:
		return nil, &IncompleteError{Gaps: gaps, Total: v.Ring.Partitions()}
	}
	return v, nil
}

// nameNVal adds the n_val to the problems of a gap if the run reads several buckets.
func (r *run) nameNVal(gap coverage.Cover, nVal int) coverage.Cover {
	if len(r.nVals) > 1 {
		gap.Problems = append(slices.Clip(gap.Problems), fmt.Sprintf("this concerns the buckets with n_val %d", r.view.Ring.Count(nVal)))
	}
	return gap
}

// excludeDownOwners removes the owners that have gone down since the survey from a read set, unless they are being read.
func (r *run) excludeDownOwners(v *cluster.View, p uint16, index int) {
	set := &r.readSets[p][index]
	for _, m := range set.Readable {
		if !v.Usable(m) && !slices.Contains(r.assigned[p], m) {
			set.Cover = set.Without(m, "member "+v.Ring.Members()[m].Name+" is down")
		}
	}
}

// findGap reports whether the readable owners of a set may lack an acknowledged write, and why.
func (r *run) findGap(p uint16, set readSet, nVal int) (gap coverage.Cover, hasGap bool) {
	switch {
	case !set.isEnough():
		return set.Cover, true
	case r.UnreadOwners: // Such a list only adds to an ordinary one.
		return coverage.Cover{}, false
	}

	reading := coverage.Reading{
		Ring: r.view.Ring, Zone: r.Zone, Read: set.Readable, Unreachable: r.hints.unreachable, UnreadHintsFor: r.hints.stateOf(p).unreadFor,
	}
	if set.isEqual {
		reading.Read = set.compared // One of several equal replicas stands for all of them.
	}

	readsAll := len(reading.Read) == set.owners && len(reading.Unreachable) == 0 && len(reading.UnreadHintsFor) == 0
	if readsAll {
		return coverage.Cover{}, false
	}

	reading.Owners = r.view.Ring.ReadOwners(p, nVal)
	if r.view.Ring.Stage() == ring.StageSwitching {
		reading.FormerOwners = r.view.Ring.Also().Owners(p, nVal)
	}

	mayMissWrites := func(bucket props.Properties) bool { return bucket.NVal == nVal && reading.MayMissWrites(bucket) }
	if !slices.ContainsFunc(r.buckets(), mayMissWrites) {
		return coverage.Cover{}, false
	}
	return reading.Explain(set.Cover), true
}
