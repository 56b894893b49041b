package report

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"cartwheel/internal/tools/bench/result"
)

const (
	// noise is the ratio of two mean latencies below which a run cannot tell which configuration is faster.
	noise = 1.2
	// worthMentioning is the ratio by which reads or writes alone must be faster for a configuration to be an alternative.
	worthMentioning = 1.5
	// maxFailedShare is the share of failed operations above which a configuration is not ranked. Latency counts only
	// successful operations, so a configuration that fails its slow requests would look fast.
	maxFailedShare = 0.01
	// minOperations is the least number of operations from which a mean latency is ranked.
	minOperations = 20
)

// Conclude computes the advice that follows from the figures of a run. It returns nil if nothing was measured.
func Conclude(run *result.Run) *result.Conclusion {
	if len(run.Cells) == 0 {
		return nil
	}
	ranked, failing := rank(run.Cells)
	fresh := keep(ranked, neverStale)
	c := &result.Conclusion{}
	if problem := run.Cluster.Problem; problem != "" {
		c.Findings = append(c.Findings, finding("The cluster was degraded before the run, so these figures may mislead: %s. "+
			"See \"cartwheel status\".", strings.TrimSuffix(clip(problem, 200), ".")))
	}
	if len(ranked) > 0 {
		c.Fastest = ranked[0].Name
	}
	switch {
	case len(ranked) == 0:
	case len(fresh) > 0:
		c.FastestFresh = fresh[0].Name
		c.Findings = append(c.Findings, recommend(fresh), staleGain(ranked, failing, fresh[0]))
	default:
		c.Findings = append(c.Findings, withoutRecommendation(ranked, failing))
	}
	c.Findings = append(c.Findings, durabilityWarning(run.Cells)...)
	if unknown := keep(ranked, tooFewSamples); len(unknown) > 0 {
		c.Findings = append(c.Findings, finding("Too few reads were sampled with %s. Increase --staleness-for to judge stale reads.",
			namesOf(unknown)))
	}
	tooShort := func(c *result.Cell) bool { return op(c, all).Count < minOperations }
	if short := keep(failing, tooShort); len(short) > 0 {
		c.Findings = append(c.Findings, finding("Too few operations finished to rank %s. Increase --for.", namesOf(short)))
	}
	if failed := keep(failing, func(c *result.Cell) bool { return !tooShort(c) }); len(failed) > 0 {
		c.Findings = append(c.Findings, finding("Not ranked, because more than %s of the operations failed: %s.",
			percent(maxFailedShare), namesOf(failed)))
	}
	c.Findings = append(c.Findings, faultFindings(run)...)
	return c
}

func finding(format string, args ...any) result.Finding {
	return result.Finding{Text: fmt.Sprintf(format, args...)}
}

// rank sorts the configurations by mean latency, and separates those whose latency means little because they failed.
func rank(cells []result.Cell) (ranked, failing []*result.Cell) {
	for i := range cells {
		c := &cells[i]
		if o := op(c, all); o.Count >= minOperations && o.Latency.Mean > 0 && float64(o.Failed()) <= maxFailedShare*float64(o.Count) {
			ranked = append(ranked, c)
		} else {
			failing = append(failing, c)
		}
	}
	slices.SortStableFunc(ranked, func(a, b *result.Cell) int { return cmp.Compare(meanLatency(a), meanLatency(b)) })
	return ranked, failing
}

func meanLatency(c *result.Cell) float64 { return op(c, all).Latency.Mean }

func keep(cells []*result.Cell, wanted func(*result.Cell) bool) []*result.Cell {
	return slices.DeleteFunc(slices.Clone(cells), func(c *result.Cell) bool { return !wanted(c) })
}

func overlaps(c *result.Cell) bool { return c.Overlap }

// laterStale counts the stale reads of the probes that [result.Cell.StaleReads] leaves out: those that waited after the
// write, and those that raced with a continuous writer.
func laterStale(c *result.Cell) (stale int64) {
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

// staleFault returns the first fault during which a configuration had stale reads, or nil.
func staleFault(c *result.Cell) *result.Event {
	for i, e := range c.Events {
		if e.Availability != nil && e.Availability.StaleReads.Stale > 0 {
			return &c.Events[i]
		}
	}
	return nil
}

// hadStale reports whether any probe saw a stale read.
func hadStale(c *result.Cell) bool {
	return c.StaleReads != nil && c.StaleReads.Stale > 0 || laterStale(c) > 0 || staleFault(c) != nil
}

func neverStale(c *result.Cell) bool {
	return c.StaleReads != nil && c.StaleReads.Enough && !hadStale(c)
}
func tooFewSamples(c *result.Cell) bool {
	return c.StaleReads != nil && !c.StaleReads.Enough && !hadStale(c)
}

// recommend names the fastest of the configurations without stale reads, and its alternatives.
func recommend(fresh []*result.Cell) result.Finding {
	best := fresh[0]
	f := finding("Fastest without stale reads: %s.", withLatencies(best))
	guaranteed := keep(fresh, overlaps)
	if !best.Overlap {
		text := "Its R+W is not greater than N, so stale reads remain possible."
		if len(guaranteed) > 0 {
			text += " The fastest with R+W>N is " + withLatencies(guaranteed[0]) + "."
		}
		f.Items = append(f.Items, text)
	}
	mentioned := []*result.Cell{best}
	if i := slices.IndexFunc(best.Events, failedWithoutANode); i >= 0 {
		text := fmt.Sprintf("It failed requests during the %s.", clip(best.Events[i].Name, 24))
		if others := keep(fresh, toleratesANodeFailure); len(others) > 0 {
			text += " The fastest configuration that kept serving requests is " + withLatencies(others[0]) + "."
			mentioned = append(mentioned, others[0])
		}
		f.Items = append(f.Items, text)
	}
	for _, kind := range []string{"get", "put"} {
		median := func(c *result.Cell) float64 { return op(c, kind).Latency.P50 }
		candidates := keep(guaranteed, func(c *result.Cell) bool {
			return median(c)*worthMentioning < median(best) && !slices.Contains(mentioned, c)
		})
		if len(candidates) > 0 {
			c := slices.MinFunc(candidates, func(a, b *result.Cell) int { return cmp.Compare(median(a), median(b)) })
			f.Items = append(f.Items, fmt.Sprintf("For faster %s: %s.", operations(kind), withLatencies(c)))
			mentioned = append(mentioned, c)
		}
	}
	ties := keep(fresh, func(c *result.Cell) bool {
		return meanLatency(c) < noise*meanLatency(best) && !slices.Contains(mentioned, c)
	})
	if len(ties) > 0 {
		f.Items = append(f.Items, fmt.Sprintf("About as fast (within %s): %s.", percent(noise-1), namesOf(ties)))
	}
	return f
}

// failedWithoutANode reports whether requests failed while a node was killed or paused. A network partition does not
// count, because every configuration without stale reads has to fail some requests then.
func failedWithoutANode(e result.Event) bool {
	if e.Availability == nil || e.Name != "kill" && e.Name != "pause" {
		return false
	}
	failed := func(a result.Attempts) bool { return float64(a.Sent-a.Succeeded) > maxFailedShare*float64(a.Sent) }
	return failed(e.Availability.Reads) || failed(e.Availability.Writes)
}

func toleratesANodeFailure(c *result.Cell) bool {
	return !slices.ContainsFunc(c.Events, failedWithoutANode)
}

// durabilityWarning says what W=1 costs besides stale reads. It returns nothing if no configuration has it.
func durabilityWarning(cells []result.Cell) []result.Finding {
	if !slices.ContainsFunc(cells, func(c result.Cell) bool { return c.EffectiveW == 1 && c.Levels.N > 1 }) {
		return nil
	}
	return []result.Finding{finding("With W=1, an acknowledged write may be on one disk only, and is lost if that disk fails.")}
}

// staleGain compares the fastest configuration that had stale reads with best, which had none.
func staleGain(ranked, failing []*result.Cell, best *result.Cell) result.Finding {
	stale := keep(ranked, hadStale)
	if len(stale) == 0 {
		if slices.ContainsFunc(failing, hadStale) {
			return finding("This run cannot show the gain from accepting stale reads, " +
				"because none of the configurations that had stale reads could be ranked.")
		}
		if measured := slices.Concat(ranked, failing); len(keep(measured, overlaps)) == len(measured) {
			return finding("To see what accepting stale reads would gain, also measure R=1 W=1.")
		}
		return finding("This run cannot show the gain from accepting stale reads, because no configuration had any.")
	}
	c := stale[0]
	ratio := meanLatency(best) / meanLatency(c)
	if ratio < noise {
		return finding("Accepting stale reads gained no speed: %s was not clearly faster, and %s.", withLatencies(c), staleClause(c))
	}
	return finding("If you accept stale reads, %s is %s times as fast on average, but %s.", withLatencies(c), twoDigits(ratio), staleClause(c))
}

// staleClause says how many reads were stale, for a configuration that had stale reads.
func staleClause(c *result.Cell) string {
	counts := func(s result.StaleReads) string { return thousands(s.Stale) + " of " + plural(s.Reads, "read") }
	switch {
	case c.StaleReads != nil && c.StaleReads.Stale > 0:
		return counts(*c.StaleReads) + " right after a write were stale"
	case laterStale(c) > 0:
		return "further staleness probes saw " + plural(laterStale(c), "stale read")
	}
	e := staleFault(c)
	return counts(e.Availability.StaleReads) + " were stale during the " + clip(e.Name, 24)
}

// withoutRecommendation describes a run in which no configuration is known to be free of stale reads.
func withoutRecommendation(ranked, failing []*result.Cell) result.Finding {
	measured := slices.Concat(ranked, failing)
	f := finding("Fastest: %s.", withLatencies(ranked[0]))
	if len(measured) == 1 {
		f = finding("Only one configuration can be ranked: %s. Compare several with --r 1,2 --w 1,2.", withLatencies(ranked[0]))
	}
	if hadStale(ranked[0]) {
		f.Items = append(f.Items, "However, "+staleClause(ranked[0])+".")
	}
	if guaranteed := keep(ranked, overlaps); len(guaranteed) > 0 && guaranteed[0] != ranked[0] {
		f.Items = append(f.Items, "Fastest with R+W>N: "+withLatencies(guaranteed[0])+".")
	}
	switch {
	case ranked[0].StaleReads == nil && len(ranked[0].Events) > 0:
		f.Items = append(f.Items, "Stale reads were measured only during the faults. To measure them without faults as well, "+
			"use --staleness and the addresses of at least two nodes.")
	case ranked[0].StaleReads == nil:
		f.Items = append(f.Items, "Stale reads were not measured. That needs --staleness and the addresses of at least two nodes.")
	case len(keep(measured, hadStale)) == len(measured):
		f.Items = append(f.Items, "Every configuration had stale reads. To avoid them, choose R+W>N and strict quorums, "+
			"such as --r quorum --w quorum --quorum strict.")
	}
	return f
}

// withLatencies returns a configuration's name with the median latency of each kind of operation.
func withLatencies(c *result.Cell) string {
	var parts []string
	for _, kind := range kinds([]result.Cell{*c}) {
		parts = append(parts, operations(kind)+" "+inMicros(op(c, kind).Latency.P50))
	}
	return cellName(c) + " (" + strings.Join(parts, ", ") + ")"
}

// operations returns the everyday plural of a kind of operation.
func operations(kind string) string {
	switch kind {
	case "get":
		return "reads"
	case "put":
		return "writes"
	case all:
		return "operations"
	}
	return clip(kind, 16) + "s"
}

func namesOf(cells []*result.Cell) string {
	names := make([]string, len(cells))
	for i, c := range cells {
		names[i] = cellName(c)
	}
	return listed(names)
}
