package report

import (
	"fmt"
	"slices"
	"strings"

	"cartwheel/internal/tools/bench/result"
)

// describeChoice puts a choice into words. The run must have at least one configuration.
func describeChoice(run *result.Run, ch choice) *result.Recommendation {
	if run.Unfinished != "" {
		return &result.Recommendation{Summary: "This run is unfinished, so it recommends no configuration.",
			Reason: "The measurements that are missing could change the advice. Run the benchmark again."}
	}
	if ch.belowDefault != nil {
		return recommendDefault(run, ch)
	}
	if ch.best == nil {
		r := explainNoChoice(run, ch)
		r.Reason = strings.Join(append([]string{r.Reason}, limitsOf(run)...), " ")
		r.BothSides = describeBothSides(ch.forBothSides, run.Cluster)
		return r
	}

	reasons := slices.Concat(reasonsFor(ch, run), drawbacksOf(ch.best, run.Cluster), priceOfTolerance(ch.best, run), limitsOf(run))
	r := &result.Recommendation{
		Name:      ch.best.Name,
		Summary:   "Use " + cellName(ch.best) + ".",
		Reason:    strings.Join(reasons, " "),
		Command:   curlCommand(ch.best.Levels, run.Cluster, run.Load.DataType),
		BothSides: describeBothSides(ch.forBothSides, run.Cluster),
	}
	for _, c := range ch.alternatives {
		sentences := append([]string{describeGain(c, ch.best)}, priceOf(c, ch.best, run.Cluster)...)
		r.Alternatives = append(r.Alternatives, result.Alternative{Name: c.Name, Reason: strings.Join(sentences, " ")})
	}
	return r
}

// priceOf returns a sentence for each thing that c gives up as an alternative to a safer configuration.
func priceOf(c, safer *result.Cell, cluster result.Cluster) []string {
	sentences := drawbacksOf(c, cluster)
	if tolerated := c.ToleratedFailures(cluster); tolerated > 0 && tolerated < safer.ToleratedFailures(cluster) {
		sentences = append(sentences, "It tolerates only "+pluralize(tolerated, "failed owner")+".")
	}
	if n := defaultFor(c, cluster).Levels.N; c.Levels.N < n {
		sentences = append(sentences, fmt.Sprintf("It lowers the number of copies from %d to %d.", n, c.Levels.N))
	}
	return sentences
}

// describeBothSides offers c, which may be nil, for serving both sides of a network partition.
func describeBothSides(c *result.Cell, cluster result.Cluster) *result.Alternative {
	if c == nil {
		return nil
	}

	// The price is that of the partition, so the stale reads of other times are left out.
	partitioned := *c
	partitioned.StaleReads = nil
	partitioned.Events = slices.DeleteFunc(slices.Clone(c.Events), func(e result.Event) bool { return !isPartition(e) })

	sentences := []string{cellName(c) + " served both sides of the network partition."}
	sentences = append(sentences, drawbacksOf(&partitioned, cluster)...)
	sentences = append(sentences, "Each side misses the other's writes, and writes to the same key conflict.")
	return &result.Alternative{Name: c.Name, Reason: strings.Join(sentences, " ")}
}

// allAlternatives returns the alternatives of a recommendation, and names each configuration only once.
func allAlternatives(r *result.Recommendation) []result.Alternative {
	list := slices.Clone(r.Alternatives)
	if r.BestMeasured != nil {
		list = append(list, *r.BestMeasured)
	}
	if r.BothSides == nil {
		return list
	}

	list = slices.DeleteFunc(list, func(a result.Alternative) bool { return a.Name == r.BothSides.Name })
	return append(list, *r.BothSides)
}

// describeGain returns a sentence that says how much faster c was than best.
// The adjacent chart shows the writes with a context, so each kind of write gets its own figure.
func describeGain(c, best *result.Cell) string {
	if c.WithoutContext != nil && best.WithoutContext != nil {
		with := meanLatency(best) / meanLatency(c)
		without := meanLatency(best.WithoutContext) / meanLatency(c.WithoutContext)
		if isFinite(with) && isFinite(without) {
			return fmt.Sprintf("%s is %s times as fast on average if writes have a context, and %s times otherwise.",
				cellName(c), twoDigits(with), twoDigits(without))
		}
	}

	ratio := slowerMean(best) / slowerMean(c)
	if ratio < noiseRatio {
		return fmt.Sprintf("%s is %s faster on average.", cellName(c), wholePercent(ratio-1))
	}
	return fmt.Sprintf("%s is %s times as fast on average.", cellName(c), twoDigits(ratio))
}

// priceOfTolerance compares best with the next safest configuration that has fewer replicas, if there is
// one. That configuration need not have survived the faults.
func priceOfTolerance(best *result.Cell, run *result.Run) []string {
	tolerated := best.ToleratedFailures(run.Cluster)
	cheaper := filterCells(cellsOf(run), func(c *result.Cell) bool {
		toleratesFewer := c.Levels.N < best.Levels.N && c.ToleratedFailures(run.Cluster) < tolerated
		return toleratesFewer && freshnessOf(c) == freshnessOf(best)
	})
	if len(cheaper) == 0 {
		return nil
	}

	cheaper = prefer(cheaper, func(c *result.Cell) bool { return loadOutcome(c) == served })
	other := pickFastest(mostTolerant(cheaper, run.Cluster))
	gain := fmt.Sprintf("It tolerates %s, whereas %s tolerates %d",
		pluralize(tolerated, "failed owner"), cellName(other), other.ToleratedFailures(run.Cluster))

	separatesThem := func(e result.Event) bool {
		return len(e.Nodes) <= tolerated && neededFallbacks(other, e, run.Cluster)
	}
	if slices.ContainsFunc(other.Events, separatesThem) {
		gain += " and kept serving only with fallback nodes, which can miss acknowledged writes"
	}
	gain += "."

	price := fmt.Sprintf("The price is %d copies of the data instead of %d", best.Levels.N, other.Levels.N)
	latencies := formatMicros(slowerMean(best)) + " instead of " + formatMicros(slowerMean(other))

	switch {
	case competingLoad(run) > 0:
		return []string{gain, price + ".", "The price in latency is unknown, because the machine was too busy."}
	case loadOutcome(other) != served:
		return []string{gain, price + ".", "The price in latency is unknown, because " + cellName(other) + " served too few requests."}
	case slowerMean(best) <= slowerMean(other):
		return []string{gain, price + ".", "Its mean latency was no higher: " + latencies + "."}
	case isClearlyFaster(other, best):
		return []string{gain, price + ", and a mean latency of " + latencies + "."}
	}
	return []string{gain, price + ".", "Its mean latency of " + latencies + " was not clearly higher."}
}

// limitsOf returns the sentences that say why a run could not find a configuration with both fresh reads and tolerance of
// failures, if the reason lies in the choice of faults or configurations.
func limitsOf(run *result.Run) (sentences []string) {
	allowsBoth := func(c result.Cell) bool { return c.Levels.N >= 3 && !isZoned(c) }
	hasBoth := func(c result.Cell) bool { return c.Overlap && c.ToleratedFailures(run.Cluster) > 0 }
	if hasPartition(run) {
		sentences = append(sentences, "No configuration can serve both sides of a network partition without stale reads.")
	}
	if slices.ContainsFunc(run.Cells, allowsBoth) && !slices.ContainsFunc(run.Cells, hasBoth) {
		sentences = append(sentences, "Majority quorums are safer, but this run did not measure them; try --r quorum --w quorum.")
	}
	return sentences
}

// reasonsFor returns the sentences that say why ch.best was chosen, and how fast it was.
func reasonsFor(ch choice, run *result.Run) (sentences []string) {
	c := ch.best
	cluster := run.Cluster

	requests := "reads and writes"
	if len(c.Events) == 0 { // Without the probes of a fault, the run may have had only reads or only writes.
		requests = "the load"
	}

	var faults []string
	if len(cluster.Down) > 0 {
		faults = append(faults, whileDownClause(cluster))
	}
	for _, e := range c.Events {
		faults = appendUnique(faults, ch.side.duringClause(e))
	}
	if len(faults) > 0 {
		sentences = append(sentences, "It kept serving "+requests+" "+joinNames(faults)+".")
	}
	if slices.ContainsFunc(c.Events, ch.side.ignoresMinority) {
		sentences = append(sentences, "Clients on the minority side must fail over or wait.")
	}

	switch {
	case c.Overlap && neverStale(c):
		sentences = append(sentences, "Its quorums overlap (R+W>N), and no read was stale.")
	case c.Overlap:
		sentences = append(sentences, "Its quorums overlap (R+W>N).")
	case c.OverlapInZone:
		sentences = append(sentences, "Its quorums overlap within each zone.")
	}

	isOnlySafest := slices.Equal(safest(candidatesOf(run), cluster), []*result.Cell{c})
	hasFewerCopies := func(other result.Cell) bool { return other.Levels.N < defaultFor(&other, cluster).Levels.N }
	switch {
	case isOnlySafest && slices.ContainsFunc(run.Cells, hasFewerCopies):
		sentences = append(sentences, "The other configurations of this run keep fewer copies, allow stale reads or tolerate fewer failures.")
	case isOnlySafest:
		sentences = append(sentences, "The other configurations of this run allow stale reads or tolerate fewer failures.")
	case len(ch.contenders) == 1:
		sentences = append(sentences, "The other configurations that are at least as safe lost their quorums.")
	default:
		sentences = append(sentences, "No equally safe configuration was clearly faster.")
	}
	return append(sentences, describeMedians(c))
}

// describeMedians returns a sentence with the median latency of each kind of operation, and a second
// sentence if many operations were much slower.
func describeMedians(c *result.Cell) string {
	var parts []string
	for _, kind := range operationKinds([]result.Cell{*c}) {
		text := formatMicros(faultFreeOp(c, kind).Latency.P50) + " for " + operationNoun(kind)
		if c.WithoutContext != nil && (kind == "put" || kind == "insert") {
			if median := faultFreeOp(c.WithoutContext, kind).Latency.P50; isFinite(median) {
				text += " (" + formatMicros(median) + " without a context)"
			}
		}
		parts = append(parts, text)
	}

	text := "The median latency was " + joinNames(parts) + "."
	if tails := slowTails(c); len(tails) > 0 {
		text += " The slowest 10% took much longer: at least " + joinNames(tails) + "."
	}
	return text
}

// slowTails returns a phrase such as "80.0 ms for reads" for each p90 that is several times its median.
func slowTails(c *result.Cell) (phrases []string) {
	for _, kind := range operationKinds([]result.Cell{*c}) {
		latency := faultFreeOp(c, kind).Latency
		if latency.P90 >= slowTailRatio*latency.P50 {
			phrases = append(phrases, formatMicros(latency.P90)+" for "+operationNoun(kind))
		}
	}
	return phrases
}

// drawbacksOf returns a sentence for each thing that a configuration gives up.
func drawbacksOf(c *result.Cell, cluster result.Cluster) (sentences []string) {
	switch {
	case hadStaleReads(c):
		sentences = append(sentences, "However, "+describeStaleReads(c)+".")
	case c.OverlapInZone:
		sentences = append(sentences, "However, reads in another zone may be stale.")
	case !c.Overlap:
		sentences = append(sentences, "However, R+W is not greater than N, so stale reads remain possible.")
	}

	if c.ToleratedFailures(cluster) == 0 {
		sentences = append(sentences, "Some requests wait for every replica, so one node can delay or stop them.")
	}

	l := c.Levels
	if l.R == result.EachQuorum || l.W == result.EachQuorum {
		sentences = append(sentences, "Requests with each_quorum fail while any zone is unreachable.")
	}

	waitsForAllZones := l.W == result.EachQuorum || l.W == result.AllReplicas
	if l.W == result.LocalQuorum || l.PerZone && !waitsForAllZones {
		sentences = append(sentences, "An acknowledged write may be in one zone only, and is lost if that zone is lost.")
	}
	if c.EffectiveW == 1 && l.W != result.LocalQuorum {
		sentences = append(sentences, "An acknowledged write may be on one disk only, and is lost if that disk fails.")
	}
	return append(sentences, caveatsOf(c, cluster)...)
}

// explainNoChoice says why a run recommends none of its contenders, and what to do next.
func explainNoChoice(run *result.Run, ch choice) *result.Recommendation {
	contenders := ch.contenders
	const cannotJudge = "This run cannot judge which configuration to use"
	switch {
	case len(run.Cells) == 1:
		return &result.Recommendation{Summary: cannotJudge + ", because it measured only one.",
			Reason: describeMedians(&run.Cells[0]) + " Compare several configurations with --r 1,2 --w 1,2."}
	case len(contenders) == 0 && len(survivorsOn(ch.side, run)) > 0:
		return &result.Recommendation{Summary: "This run recommends no configuration, because only less safe quorums survived.",
			Reason: "The safest quorums of this run are those of " + namesOf(safest(candidatesOf(run), run.Cluster)) +
				", which need more replicas than remained reachable. Majorities of N=3 survive one failure, and those of N=5 survive two."}
	case len(contenders) == 0:
		return &result.Recommendation{Summary: "None of these configurations can survive the tested failure.",
			Reason: "Their quorums need more replicas than remain reachable. Measure majority quorums with a higher N on more nodes."}
	case len(ch.confirmed()) == 0 && slices.ContainsFunc(contenders, divergedInPartition):
		return &result.Recommendation{Summary: "This run recommends no configuration, because the partition caused stale reads.",
			Reason: "The quorums of " + namesOf(filterCells(contenders, divergedInPartition)) + " overlap, but reads missed acknowledged writes. " +
				"If reads must be fresh, use strict quorums, which reject the requests for keys with too few reachable owners. " +
				"A higher N leaves fewer such keys on the majority side."}
	case competingLoad(run) > 0:
		return &result.Recommendation{Summary: cannotJudge + ", because the machine was too busy.",
			Reason: strings.Join(append(describeUndecided(ch, run.Cluster), "Stop the other programs, and run the benchmark again."), " ")}
	}

	mildest := failed
	for _, c := range contenders {
		worst, _ := ch.side.worstOutcome(c)
		mildest = min(mildest, worst)
	}

	subject := "The safest quorums of this run are those of " + namesOf(contenders) + ". "
	mayHaveBeenBusy := slices.ContainsFunc(contenders, func(c *result.Cell) bool {
		return c.MachineLoad == nil || c.MachineLoad.Others >= spareShare
	})
	switch {
	case mildest == unmeasured:
		return &result.Recommendation{Summary: cannotJudge + ", because too few requests finished.", Reason: subject + "Increase --for."}
	case mildest == late && mayHaveBeenBusy:
		return &result.Recommendation{Summary: cannotJudge + ", because too many requests were late.",
			Reason: subject + "Requests are late if a machine is too busy, or if they wait for an unreachable node. " +
				"Stop other programs, and run the benchmark again."}
	case mildest == late:
		return &result.Recommendation{Summary: "This run recommends no configuration, because too many requests were late.",
			Reason: subject + "Requests are late if they wait for an unreachable node, or if the load is too high for the cluster."}
	}
	return &result.Recommendation{Summary: "This run recommends no configuration, because too many requests failed.",
		Reason: subject + "The tables show which requests failed."}
}

// describeUndecided names the confirmed contenders of a run that could not compare their speed.
func describeUndecided(ch choice, cluster result.Cluster) []string {
	confirmed := ch.confirmed()
	if len(confirmed) == 0 {
		return nil
	}

	what := "their requests"
	if slices.ContainsFunc(confirmed[0].Events, ch.side.ignoresMinority) {
		what = "the majority side"
	}

	sentences := []string{"The safest quorums that served " + what + " are those of " + namesOf(confirmed) + "."}
	for _, c := range confirmed {
		for _, caveat := range caveatsOf(c, cluster) {
			sentences = appendUnique(sentences, caveat)
		}
	}
	return sentences
}

// duringClause returns a phrase such as "during the kill of n3".
func duringClause(e result.Event) string {
	return "during the " + truncate(e.Name, 24) + " of " + fault{event: e}.nodeNames()
}

// duringClause is like the function of that name, but also says if only the majority side counts.
func (s side) duringClause(e result.Event) string {
	if s.ignoresMinority(e) {
		return "on the majority side " + duringClause(e)
	}
	return duringClause(e)
}

// whileDownClause returns a phrase such as "with n3 down".
func whileDownClause(cluster result.Cluster) string {
	return "with " + truncate(joinNames(cluster.Down), 80) + " down"
}

// exclusionFindings names the configurations that cannot be recommended, with one finding for each reason.
func exclusionFindings(run *result.Run, s side) (list []result.Finding) {
	var reasons []string
	groups := map[string][]*result.Cell{}
	for _, c := range cellsOf(run) {
		if reason := exclusionReason(c, run, s); reason != "" {
			reasons = appendUnique(reasons, reason)
			groups[reason] = append(groups[reason], c)
		}
	}

	for _, reason := range reasons {
		list = append(list, newFinding("With %s, %s.", namesOf(groups[reason]), reason))
	}
	return list
}

// exclusionReason returns a clause that says why a configuration cannot be recommended, or "" if it can.
func exclusionReason(c *result.Cell, run *result.Run, s side) string {
	if needsDownNodes(c, run.Cluster) {
		return "" // A warning names these configurations.
	}
	if isNeedlessSingleCopy(c, run) {
		return "each key has only one copy, which is lost if its disk fails"
	}
	if e := s.fatalFault(c, run.Cluster); e != nil {
		return "requests lack a quorum " + s.duringClause(*e)
	}

	worst, e := s.worstOutcome(c)
	when := ""
	if e != nil {
		when = " " + s.duringClause(*e)
	}

	tooMany := "more than " + formatPercent(maxFailedShare) + " of the reads or writes "
	switch worst {
	case unmeasured:
		return "too few requests finished" + when
	case late:
		return tooMany + "were late" + when
	case failed:
		return tooMany + "failed" + when
	}
	return ""
}
