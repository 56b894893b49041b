package report

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"cartwheel/internal/tools/bench/result"
)

const (
	// noiseRatio is the ratio of two mean latencies below which a run cannot show which
	// configuration is faster.
	noiseRatio = 1.2
	// alternativeSpeedup is the factor by which a configuration's reads or writes must be faster
	// than those of the recommended configuration for it to be named as an alternative.
	alternativeSpeedup = 1.5
	// maxFailedShare is the share of failed operations above which a configuration is not ranked. Latency counts only
	// successful operations, so a configuration that fails its slow requests would look fast.
	maxFailedShare = 0.01
	// minOperations is the number of operations that a configuration needs in order to be ranked.
	minOperations = 20
)

// Conclude derives advice from the results of a run. It returns nil if no configuration was
// measured.
func Conclude(run *result.Run) *result.Conclusion {
	if len(run.Cells) == 0 {
		return nil
	}
	ranked, _ := rankByLatency(run.Cells)
	fresh := filterCells(ranked, neverStale)
	c := &result.Conclusion{}
	if problem := run.Cluster.Problem; problem != "" {
		c.Findings = append(c.Findings, newFinding("The cluster was degraded before the run, so these figures may mislead: %s. "+
			"See \"cartwheel status\".", strings.TrimSuffix(truncate(problem, 200), ".")))
	}
	if run.Cluster.NoV1 {
		c.Findings = append(c.Findings, newFinding("Writes without a context were not measured, because a target does not serve /v1, "+
			"which needs version 0.8.0. They read first, so they are slower than these writes."))
	}
	if comparesLoads(run) {
		c.Findings = append(c.Findings, ratioFinding(run))
		return c
	}
	if c.Findings = append(c.Findings, findingsByWrite(run)...); comparesSteps(run) {
		return c
	}
	if len(ranked) > 0 {
		c.Fastest = ranked[0].Name
	}
	if len(fresh) > 0 {
		c.FastestFresh = fresh[0].Name
	}
	c.Findings = append(c.Findings, adviceOnN(run.Cluster, slices.Concat(fresh, ranked))...)
	c.Findings = append(c.Findings, durabilityWarnings(run.Cells)...)
	if unknown := filterCells(ranked, tooFewSamples); len(unknown) > 0 {
		c.Findings = append(c.Findings, newFinding("Too few reads were sampled with %s. Increase --staleness-for to judge stale reads.",
			namesOf(unknown)))
	}
	c.Findings = append(c.Findings, faultFindings(run)...)
	return c
}

// speedFindings compares the latencies of the configurations, and names the configurations that cannot be ranked.
func speedFindings(run *result.Run) (list []result.Finding) {
	ranked, failing := rankByLatency(run.Cells)
	switch fresh := filterCells(ranked, neverStale); {
	case comparesSteps(run):
		return []result.Finding{stepsFinding(run)}
	case len(fresh) > 0:
		list = append(list, recommendFastest(fresh, ranked), speedupFromStaleReads(ranked, failing, fresh[0]))
	case len(ranked) > 0:
		list = append(list, withoutRecommendation(ranked, failing))
	}
	list = append(list, localQuorumFindings(ranked)...)
	tooShort := func(c *result.Cell) bool { return faultFreeOp(c, kindAll).Count < minOperations }
	if short := filterCells(failing, tooShort); len(short) > 0 {
		list = append(list, newFinding("Too few operations finished to rank %s. Increase --for.", namesOf(short)))
	}
	if failed := filterCells(failing, func(c *result.Cell) bool { return !tooShort(c) }); len(failed) > 0 {
		list = append(list, newFinding("Not ranked, because more than %s of the operations failed: %s.",
			formatPercent(maxFailedShare), namesOf(failed)))
	}
	return list
}

// adviceOnN says how to get the N of the first configuration, if the configurations differ in N and the user's cluster may not
// have that N yet.
func adviceOnN(cluster result.Cluster, bestFirst []*result.Cell) []result.Finding {
	differs := func(c *result.Cell) bool { return c.Levels.N != bestFirst[0].Levels.N }
	if !slices.ContainsFunc(bestFirst, differs) || !cluster.Local && bestFirst[0].Levels.N == cluster.N {
		return nil
	}
	return []result.Finding{newFinding(`To change a running cluster to N=%[1]d, run "cartwheel cluster commit --n %[1]d", `+
		"which first shows the cost and the risks.", bestFirst[0].Levels.N)}
}

func newFinding(format string, args ...any) result.Finding {
	return result.Finding{Text: fmt.Sprintf(format, args...)}
}

// rankByLatency sorts the configurations by mean latency, fastest first. Configurations with too
// few operations or too many failures cannot be ranked, and are returned in failing.
func rankByLatency(cells []result.Cell) (ranked, failing []*result.Cell) {
	for i := range cells {
		c := &cells[i]
		if o := faultFreeOp(c, kindAll); o.Count >= minOperations && o.Latency.Mean > 0 && float64(o.Failed()) <= maxFailedShare*float64(o.Count) {
			ranked = append(ranked, c)
		} else {
			failing = append(failing, c)
		}
	}
	slices.SortStableFunc(ranked, func(a, b *result.Cell) int { return cmp.Compare(meanLatency(a), meanLatency(b)) })
	return ranked, failing
}

// meanLatency returns the mean latency of all operations before any fault, in microseconds.
func meanLatency(c *result.Cell) float64 { return faultFreeOp(c, kindAll).Latency.Mean }

// filterCells returns a new slice with the configurations for which wanted returns true.
func filterCells(cells []*result.Cell, wanted func(*result.Cell) bool) []*result.Cell {
	return slices.DeleteFunc(slices.Clone(cells), func(c *result.Cell) bool { return !wanted(c) })
}

func quorumsOverlap(c *result.Cell) bool { return c.Overlap }

// otherStaleReads counts the stale reads that [result.Cell.StaleReads] does not include: reads that
// waited after the write, and reads that raced with a continuous writer.
func otherStaleReads(c *result.Cell) (stale int64) {
	if c.Staleness == nil || c.StaleReads == nil {
		return 0
	}
	for _, f := range c.Staleness.Times {
		stale += f.Reads - f.Fresh
	}
	if len(c.Staleness.Versions) > 0 {
		stale += c.Staleness.Versions[0].Reads - c.Staleness.Versions[0].Fresh
	}
	return stale - c.StaleReads.Stale
}

// firstStaleFault returns the first fault during which a configuration had stale reads, or nil.
func firstStaleFault(c *result.Cell) *result.Event {
	for i, e := range c.Events {
		if e.Availability != nil && e.Availability.StaleReads.Stale > 0 {
			return &c.Events[i]
		}
	}
	return nil
}

// hadStaleReads reports whether any probe of a configuration saw a stale read, with or without a
// fault.
func hadStaleReads(c *result.Cell) bool {
	return c.StaleReads != nil && c.StaleReads.Stale > 0 || otherStaleReads(c) > 0 || firstStaleFault(c) != nil
}

// neverStale reports whether a configuration had enough sampled reads, and no stale read in any
// probe.
func neverStale(c *result.Cell) bool {
	return c.StaleReads != nil && c.StaleReads.Enough && !hadStaleReads(c)
}

// tooFewSamples reports whether a configuration had no stale read, but too few sampled reads to
// draw a conclusion.
func tooFewSamples(c *result.Cell) bool {
	return c.StaleReads != nil && !c.StaleReads.Enough && !hadStaleReads(c)
}

// recommendFastest returns a finding that recommends fresh[0] and lists its caveats and
// alternatives. fresh holds the configurations without stale reads, fastest first, and must not be
// empty. ranked holds all ranked configurations.
func recommendFastest(fresh, ranked []*result.Cell) result.Finding {
	best := fresh[0]
	f := newFinding("Fastest without stale reads: %s.", nameWithLatencies(best))
	guaranteed := filterCells(fresh, quorumsOverlap)
	if !best.Overlap {
		text := "Its R+W is not greater than N, so stale reads remain possible."
		if len(guaranteed) > 0 {
			text += " The fastest with R+W>N is " + nameWithLatencies(guaranteed[0]) + "."
		}
		f.Items = append(f.Items, text)
	}
	mentioned := []*result.Cell{best}
	if i := slices.IndexFunc(best.Events, failedDuringNodeFault); i >= 0 {
		text := fmt.Sprintf("It failed requests during the %s.", truncate(best.Events[i].Name, 24))
		if others := filterCells(fresh, toleratesNodeFaults); len(others) > 0 {
			text += " The fastest configuration that kept serving requests is " + nameWithLatencies(others[0]) + "."
			mentioned = append(mentioned, others[0])
		}
		f.Items = append(f.Items, text)
	}
	for _, kind := range []string{"get", "put"} {
		median := func(c *result.Cell) float64 { return faultFreeOp(c, kind).Latency.P50 }
		candidates := filterCells(guaranteed, func(c *result.Cell) bool {
			return median(c)*alternativeSpeedup < median(best) && !slices.Contains(mentioned, c)
		})
		if len(candidates) > 0 {
			c := slices.MinFunc(candidates, func(a, b *result.Cell) int { return cmp.Compare(median(a), median(b)) })
			f.Items = append(f.Items, fmt.Sprintf("For faster %s: %s.", operationNoun(kind), nameWithLatencies(c)))
			mentioned = append(mentioned, c)
		}
	}
	ties := filterCells(fresh, func(c *result.Cell) bool {
		return meanLatency(c) < noiseRatio*meanLatency(best) && !slices.Contains(mentioned, c)
	})
	if len(ties) > 0 {
		f.Items = append(f.Items, fmt.Sprintf("About as fast (within %s): %s.", formatPercent(noiseRatio-1), namesOf(ties)))
	}
	undersampled := filterCells(ranked, func(c *result.Cell) bool {
		return c.Overlap && tooFewSamples(c) && meanLatency(c) < noiseRatio*meanLatency(best)
	})
	if len(undersampled) > 0 {
		f.Items = append(f.Items, "About as fast or faster, and with R+W>N, but with too few sampled reads: "+namesOf(undersampled)+".")
	}
	return f
}

// failedDuringNodeFault reports whether more than maxFailedShare of the reads or writes failed
// while a node was killed or paused. A network partition does not count, because every
// configuration without stale reads has to fail some requests during a partition.
func failedDuringNodeFault(e result.Event) bool {
	if e.Availability == nil || e.Name != "kill" && e.Name != "pause" {
		return false
	}
	failed := func(a result.Attempts) bool { return float64(a.Sent-a.Succeeded) > maxFailedShare*float64(a.Sent) }
	return failed(e.Availability.Reads) || failed(e.Availability.Writes)
}

// toleratesNodeFaults reports whether a configuration kept its share of failed requests within
// maxFailedShare whenever a node was killed or paused. It returns true if there was no such fault.
func toleratesNodeFaults(c *result.Cell) bool {
	return !slices.ContainsFunc(c.Events, failedDuringNodeFault)
}

// durabilityWarnings returns the warnings that W=1 and W=local_quorum can lose acknowledged writes, each only if some
// configuration has that W and N>1.
func durabilityWarnings(cells []result.Cell) (list []result.Finding) {
	isLocal := func(c result.Cell) bool { return c.Levels.W == result.LocalQuorum && c.Levels.N > 1 }
	if slices.ContainsFunc(cells, func(c result.Cell) bool { return c.EffectiveW == 1 && c.Levels.N > 1 && !isLocal(c) }) {
		list = append(list, newFinding("With W=1, an acknowledged write may be on one disk only, and is lost if that disk fails."))
	}
	if slices.ContainsFunc(cells, isLocal) {
		list = append(list, newFinding("With W=local_quorum, an acknowledged write may be in one zone only, and is lost if that zone is lost."))
	} else if cells[0].Levels.PerZone {
		list = append(list, newFinding("Unless W is each_quorum or all, an acknowledged write may be in one zone only, and is lost if that zone is lost."))
	}
	return list
}

// speedupFromStaleReads returns a finding on how much speed is gained by accepting stale reads. It
// compares the fastest ranked configuration that had stale reads with best, which had none. If
// there is no such configuration, the finding says why. ranked and failing are the results of
// rankByLatency.
func speedupFromStaleReads(ranked, failing []*result.Cell, best *result.Cell) result.Finding {
	stale := filterCells(ranked, hadStaleReads)
	if len(stale) == 0 {
		if slices.ContainsFunc(failing, hadStaleReads) {
			return newFinding("This run cannot show the gain from accepting stale reads, " +
				"because none of the configurations that had stale reads could be ranked.")
		}
		if measured := slices.Concat(ranked, failing); len(filterCells(measured, quorumsOverlap)) == len(measured) {
			return newFinding("To see how much speed you would gain by accepting stale reads, also measure R=1 W=1.")
		}
		return newFinding("This run cannot show the gain from accepting stale reads, because no configuration had any.")
	}
	c := stale[0]
	ratio := meanLatency(best) / meanLatency(c)
	if ratio < noiseRatio {
		return newFinding("Accepting stale reads gained no speed: %s was not clearly faster, and %s.", nameWithLatencies(c), describeStaleReads(c))
	}
	return newFinding("If you accept stale reads, %s is %s times as fast on average, but %s.", nameWithLatencies(c), twoDigits(ratio), describeStaleReads(c))
}

// describeStaleReads returns a clause that states how many reads were stale. The configuration must
// have had stale reads.
func describeStaleReads(c *result.Cell) string {
	counts := func(s result.StaleReads) string { return formatCount(s.Stale) + " of " + pluralize(s.Reads, "read") }
	switch {
	case freshInZone(c.StaleReads) && c.StaleReads.Stale > 0:
		return counts(*c.StaleReads.OtherZone) + " right after a write in another zone were stale"
	case c.StaleReads != nil && c.StaleReads.Stale > 0:
		return counts(*c.StaleReads) + " right after a write were stale"
	case otherStaleReads(c) > 0:
		return "further staleness probes saw " + pluralize(otherStaleReads(c), "stale read")
	}
	e := firstStaleFault(c)
	return counts(e.Availability.StaleReads) + " were stale during the " + truncate(e.Name, 24)
}

// withoutRecommendation returns the main finding of a run in which no ranked configuration is known
// to be free of stale reads. The finding names the fastest configuration, and says how to measure
// or avoid stale reads. ranked and failing are the results of rankByLatency, and ranked must not be
// empty.
func withoutRecommendation(ranked, failing []*result.Cell) result.Finding {
	measured := slices.Concat(ranked, failing)
	f := newFinding("Fastest: %s.", nameWithLatencies(ranked[0]))
	if len(measured) == 1 {
		f = newFinding("Only one configuration can be ranked: %s. Compare several with --r 1,2 --w 1,2.", nameWithLatencies(ranked[0]))
	}
	if hadStaleReads(ranked[0]) {
		f.Items = append(f.Items, "However, "+describeStaleReads(ranked[0])+".")
	}
	if guaranteed := filterCells(ranked, quorumsOverlap); len(guaranteed) > 0 && guaranteed[0] != ranked[0] {
		f.Items = append(f.Items, "Fastest with R+W>N: "+nameWithLatencies(guaranteed[0])+".")
	}
	switch {
	case ranked[0].StaleReads == nil && len(ranked[0].Events) > 0:
		f.Items = append(f.Items, "Stale reads were measured only during the faults. To measure them without faults as well, "+
			"use --staleness and the addresses of at least two nodes.")
	case ranked[0].StaleReads == nil:
		f.Items = append(f.Items, "Stale reads were not measured. That needs --staleness and the addresses of at least two nodes.")
	case len(filterCells(measured, hadStaleReads)) == len(measured):
		f.Items = append(f.Items, "Every configuration had stale reads. To avoid them, choose R+W>N and strict quorums, "+
			"such as --r quorum --w quorum --quorum strict.")
	}
	return f
}

// nameWithLatencies returns a configuration's name with the median latency of each kind of operation.
func nameWithLatencies(c *result.Cell) string {
	var parts []string
	for _, kind := range operationKinds([]result.Cell{*c}) {
		parts = append(parts, operationNoun(kind)+" "+formatMicros(faultFreeOp(c, kind).Latency.P50))
	}
	return cellName(c) + " (" + strings.Join(parts, ", ") + ")"
}

// operationNoun returns the plural noun for a kind of operation, such as "reads" for "get".
func operationNoun(kind string) string {
	switch kind {
	case "get", "get-counter", "get-set":
		return "reads"
	case "set-add":
		return "adds"
	case "put":
		return "writes"
	case kindAll:
		return "operations"
	}
	return truncate(kind, 16) + "s"
}

// namesOf lists the names of the configurations for use in a sentence.
func namesOf(cells []*result.Cell) string {
	names := make([]string, len(cells))
	for i, c := range cells {
		names[i] = cellName(c)
	}
	return joinNames(names)
}
