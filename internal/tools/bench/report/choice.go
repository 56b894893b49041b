package report

import (
	"cmp"
	"slices"

	"cartwheel/internal/tools/bench/result"
)

const (
	maxAlternatives = 2
	// A machine is busy if other programs use at least busyShare of its CPU time, and less than spareShare is idle.
	busyShare  = 0.5
	spareShare = 0.1
)

// freshness is what the quorums of a configuration promise about reads. A lower value is a stronger promise.
type freshness int

const (
	freshEverywhere freshness = iota // R+W>N
	freshWithinZone
	possiblyStale
)

func freshnessOf(c *result.Cell) freshness {
	switch {
	case c.Overlap:
		return freshEverywhere
	case c.OverlapInZone:
		return freshWithinZone
	}
	return possiblyStale
}

// choice is the result of comparing the configurations of a run.
type choice struct {
	contenders   []*result.Cell // the configurations with the safest quorums that the faults allow
	best         *result.Cell   // one of the contenders, or nil if the run supports no recommendation
	alternatives []*result.Cell // faster than best, but less safe
}

// choose selects the configuration to recommend. Safety comes before speed: the quorums alone determine the contenders,
// and the measurements only confirm and order them. A disturbed run can therefore end without a recommendation, but never
// with weaker quorums.
func choose(run *result.Run) (ch choice) {
	if len(run.Cells) < 2 || comparesLoads(run) || comparesSteps(run) {
		return ch
	}

	possible := filterCells(cellsOf(run), func(c *result.Cell) bool {
		return fatalFault(c, run.Cluster) == nil && !isNeedlessSingleCopy(c, run)
	})
	ch.contenders = prefer(possible, quorumsOverlap)
	ch.contenders = prefer(ch.contenders, func(c *result.Cell) bool { return c.OverlapInZone })
	ch.contenders = prefer(ch.contenders, func(c *result.Cell) bool { return survivesLostDisk(c, run.Cluster) })
	ch.contenders = mostTolerant(ch.contenders, run.Cluster)

	confirmed := filterCells(ch.contenders, servedThroughout)
	if len(confirmed) == 0 {
		return ch
	}

	if competingLoad(run) > 0 { // The latencies cannot be compared, which matters only if there are several contenders.
		if len(ch.contenders) == 1 {
			ch.best = confirmed[0]
		}
		return ch
	}

	ch.best = pickFastest(confirmed)
	ch.alternatives = alternativesTo(ch.best, filterCells(possible, servedThroughout))
	return ch
}

// isNeedlessSingleCopy reports whether a configuration has N=1 in a run that also has a higher N. Its
// quorums overlap, but that is worth less than a second copy of the data.
func isNeedlessSingleCopy(c *result.Cell, run *result.Run) bool {
	return c.Levels.N == 1 && slices.ContainsFunc(run.Cells, func(other result.Cell) bool { return other.Levels.N > 1 })
}

// survivesLostDisk reports whether a configuration keeps both its quorums and its acknowledged writes if
// one owner is lost. Without this rule, R=1 W=1 would pass for safer than R=1 W=2.
func survivesLostDisk(c *result.Cell, cluster result.Cluster) bool {
	return c.EffectiveW > 1 && c.ToleratedFailures(cluster) > 0
}

// mostTolerant returns the configurations that tolerate the most failed owners.
func mostTolerant(cells []*result.Cell, cluster result.Cluster) []*result.Cell {
	most := 0
	for _, c := range cells {
		most = max(most, c.ToleratedFailures(cluster))
	}
	return filterCells(cells, func(c *result.Cell) bool { return c.ToleratedFailures(cluster) == most })
}

// prefer returns the wanted configurations, or all configurations if none is wanted.
func prefer(cells []*result.Cell, wanted func(*result.Cell) bool) []*result.Cell {
	if found := filterCells(cells, wanted); len(found) > 0 {
		return found
	}
	return cells
}

// pickFastest returns the fastest configuration, among those without stale reads if there are any. So that noise does not
// decide, a tie goes to the most balanced quorums, then to the higher W, and then to the first. cells must not be empty.
func pickFastest(cells []*result.Cell) *result.Cell {
	cells = prefer(cells, func(c *result.Cell) bool { return !hadStaleReads(c) })
	cells = prefer(cells, func(c *result.Cell) bool { return !hadStaleReadsInZone(c) })

	ties := filterCells(cells, func(c *result.Cell) bool {
		return !slices.ContainsFunc(cells, func(other *result.Cell) bool { return isClearlyFaster(other, c) })
	})

	imbalance := func(c *result.Cell) int { return max(c.EffectiveR-c.EffectiveW, c.EffectiveW-c.EffectiveR) }
	return slices.MinFunc(ties, func(a, b *result.Cell) int {
		return cmp.Or(cmp.Compare(imbalance(a), imbalance(b)), cmp.Compare(b.EffectiveW, a.EffectiveW))
	})
}

// alternativesTo returns at most one of the survivors for each degree of freshness. Each alternative is clearly faster than
// best and than the previous alternative.
func alternativesTo(best *result.Cell, survivors []*result.Cell) (list []*result.Cell) {
	previous := best
	for f := freshnessOf(best); f <= possiblyStale && len(list) < maxAlternatives; f++ {
		faster := filterCells(survivors, func(c *result.Cell) bool {
			return freshnessOf(c) == f && isClearlyFaster(c, previous)
		})
		if len(faster) > 0 {
			previous = pickFastest(faster)
			list = append(list, previous)
		}
	}
	return list
}

// isClearlyFaster reports whether a was faster than b by more than noise. Rounds measure the noise, and
// otherwise noiseRatio estimates it. An interrupted run may have rounds for only one of the two.
func isClearlyFaster(a, b *result.Cell) bool {
	bothHaveRounds := len(a.Rounds) > 0 && len(b.Rounds) > 0
	exceedsEstimate := slowerMean(a)*noiseRatio < slowerMean(b)
	return isAlwaysLower(slowerLoad(a), slowerLoad(b), meanLatency) && (bothHaveRounds || exceedsEstimate)
}

// slowerLoad returns the load of a configuration with the slower kind of write.
func slowerLoad(c *result.Cell) *result.Cell {
	if c.WithoutContext != nil && meanLatency(c.WithoutContext) > meanLatency(c) {
		return c.WithoutContext
	}
	return c
}

// slowerMean returns the mean latency of that load, in microseconds.
func slowerMean(c *result.Cell) float64 { return meanLatency(slowerLoad(c)) }

// competingLoad returns the highest share of the CPU time that other programs used while the machine was busy. It returns 0
// if the machine was never seen to be busy.
func competingLoad(run *result.Run) (share float64) {
	for _, c := range run.Cells {
		if m := c.MachineLoad; m != nil && m.Others >= busyShare && m.Idle < spareShare {
			share = max(share, m.Others)
		}
	}
	return share
}
