package report

import (
	"fmt"
	"slices"
	"strings"

	"cartwheel/internal/tools/bench/result"
)

// observation holds the results of the availability probes for one configuration during one fault.
type observation struct {
	cell       *result.Cell
	loadErrors int64 // the operations of the regular load that failed during the fault
	*result.Availability
}

// fault is one fault of a run, with the observations of all configurations.
type fault struct {
	event        result.Event
	observations []observation
}

// faultsOf groups the observations of a run by fault. Every configuration has the same faults in the same order.
func faultsOf(run *result.Run) (faults []fault) {
	for i := range run.Cells {
		c := &run.Cells[i]
		for j, e := range c.Events {
			if j == len(faults) {
				faults = append(faults, fault{event: e})
			}
			if e.Availability != nil {
				faults[j].observations = append(faults[j].observations, observation{c, countErrorsDuring(c, e), e.Availability})
			}
		}
	}
	return slices.DeleteFunc(faults, func(f fault) bool { return len(f.observations) == 0 })
}

// countErrorsDuring sums the errors in the intervals of a configuration's timeline that overlap a fault.
func countErrorsDuring(c *result.Cell, e result.Event) (count int64) {
	for _, p := range c.Timeline {
		if p.At < e.End && p.At+p.Seconds > e.Begin {
			count += p.Errors
		}
	}
	return count
}

func (f fault) nodeNames() string { return truncate(strings.Join(f.event.Nodes, ","), 24) }

// whileClause returns the start of a sentence about the fault, such as "While n3 was down".
func (f fault) whileClause() string {
	nodes, was := joinNames(strings.Split(f.nodeNames(), ",")), "was"
	if len(f.event.Nodes) > 1 {
		was = "were"
	}
	state := map[string]string{"kill": "down", "pause": "paused", "cut": "cut off from the other nodes",
		"partition": "cut off from the other nodes"}[f.event.Name]
	if state == "" {
		return "During " + truncate(f.event.Name, 24)
	}
	return fmt.Sprintf("While %s %s %s", nodes, was, state)
}

// faultTable returns a table with one row for each fault and configuration.
func faultTable(run *result.Run) table {
	t := table{Caption: "During faults", LeftColumns: 2}
	for _, f := range faultsOf(run) {
		for _, o := range f.observations {
			names, entries := staleColumns(&o.StaleReads)
			t.Header = append([]string{"fault", "configuration", overlapColumn, "reads served", "writes served"}, names...)
			row := []string{truncate(f.event.Name, 24) + " " + f.nodeNames(), cellName(o.cell), overlapText(o.cell),
				formatServed(o.Reads), formatServed(o.Writes)}
			t.Rows = append(t.Rows, append(row, entries...))
		}
	}
	return t
}

// faultNote returns the explanation of the fault table, or "" if the run had no faults.
func faultNote(run *result.Run) string {
	faults := faultsOf(run)
	if len(faults) == 0 {
		return ""
	}
	return fmt.Sprintf("A request counts as served if it succeeded within %s. Requests were spread evenly over the running nodes.",
		tickMicros(faults[0].observations[0].Deadline))
}

// formatServed formats the share of successful requests, or their counts if there are too few
// requests for a share.
func formatServed(a result.Attempts) string {
	if a.Sent < result.MinSamples {
		return countText(a.Succeeded, a.Sent)
	}
	return formatRatio(a.Succeeded, a.Sent)
}

// faultFindings describes how each configuration behaved during each fault, and adds advice on
// sloppy quorums. If the run had no faults, it suggests injecting one.
func faultFindings(run *result.Run) (list []result.Finding) {
	faults := faultsOf(run)
	for _, f := range faults {
		list = append(list, result.Finding{Text: f.whileClause() + ":", Items: append(f.describeBehaviours(), f.explainLoadErrors()...)})
	}
	if len(faults) == 0 {
		flags := "--during kill"
		if !run.Cluster.Local {
			flags += " (with --local or --chaos)"
		}
		list = append(list, newFinding("This run injected no faults. Add %s to see what each configuration does when a node fails.", flags))
	}
	if text := sloppyAdvice(run, faults); text != "" {
		list = append(list, result.Finding{Text: text})
	}
	return list
}

// failureExtent states whether none, some or all of the requests failed.
type failureExtent int

const (
	noneFailed failureExtent = iota
	someFailed
	allFailed
)

// failureExtentOf returns whether none, some or all of the requests failed.
func failureExtentOf(a result.Attempts) failureExtent {
	switch a.Succeeded {
	case a.Sent:
		return noneFailed
	case 0:
		return allFailed
	}
	return someFailed
}

func (o observation) hadFailures() bool {
	return failureExtentOf(o.Reads) != noneFailed || failureExtentOf(o.Writes) != noneFailed
}

// behaviour classifies an observation. Configurations with the same behaviour are described in one
// sentence.
type behaviour struct {
	tooFew, stale   bool
	onlyAcrossZones bool // there were stale reads, but none in the zone of the write
	reads, writes   failureExtent
}

// classify summarizes how a configuration behaved during a fault: whether any read was stale, and
// whether none, some or all of the reads and of the writes failed. With fewer than
// result.MinSamples writes, the result has only tooFew set.
func (o observation) classify() behaviour {
	if o.Writes.Sent < result.MinSamples {
		return behaviour{tooFew: true}
	}
	stale := o.StaleReads.Stale > 0
	return behaviour{stale: stale, onlyAcrossZones: stale && freshInZone(&o.StaleReads),
		reads: failureExtentOf(o.Reads), writes: failureExtentOf(o.Writes)}
}

// describeBehaviours returns one sentence for each group of configurations that behaved alike
// during the fault.
func (f fault) describeBehaviours() (sentences []string) {
	var order []behaviour
	groups := map[behaviour][]observation{}
	for _, o := range f.observations {
		b := o.classify()
		if groups[b] == nil {
			order = append(order, b)
		}
		groups[b] = append(groups[b], o)
	}
	for _, b := range order {
		var cells []*result.Cell
		for _, o := range groups[b] {
			cells = append(cells, o.cell)
		}
		sentences = append(sentences, namesOf(cells)+" "+b.describeGroup(groups[b])+".")
	}
	return sentences
}

// explainLoadErrors returns a note if configurations served all probes while their load had errors. Only the load sends
// requests to a killed or paused node.
func (f fault) explainLoadErrors() []string {
	var cells []*result.Cell
	var count int64
	for _, o := range f.observations {
		if o.loadErrors > 0 && !o.hadFailures() && !o.classify().tooFew {
			cells, count = append(cells, o.cell), count+o.loadErrors
		}
	}
	if count == 0 || f.event.Name != "kill" && f.event.Name != "pause" {
		return nil
	}
	return []string{fmt.Sprintf("These results count only requests to the running nodes. The load had %s with %s, probably from requests to %s.",
		pluralize(count, "error"), namesOf(cells), f.nodeNames())}
}

// describeGroup returns the predicate of a sentence about a group of observations with this
// behaviour, such as "served all requests, with stale reads".
func (b behaviour) describeGroup(group []observation) string {
	if b.tooFew {
		return "had too few samples; increase --for"
	}
	reads := servedShare(b.reads, "reads", group, func(o observation) result.Attempts { return o.Reads })
	writes := servedShare(b.writes, "writes", group, func(o observation) result.Attempts { return o.Writes })
	text := "served " + reads + " and " + writes
	switch {
	case b.reads == noneFailed && b.writes == noneFailed:
		text = "served all requests"
	case b.reads == allFailed && b.writes == allFailed:
		text = "served no requests"
	}
	switch {
	case b.onlyAcrossZones:
		return text + ", with stale reads only across zones"
	case b.stale:
		return text + ", with stale reads"
	case !slices.ContainsFunc(group, func(o observation) bool { return !o.StaleReads.Enough }):
		return text + ", without stale reads"
	}
	return text
}

// servedShare returns a phrase such as "all reads", "no writes" or "40% to 60% of the reads" for
// the requests that succeeded in a group of observations. attempts selects the reads or the writes
// of an observation, and noun names them.
func servedShare(e failureExtent, noun string, group []observation, attempts func(observation) result.Attempts) string {
	if e != someFailed {
		return map[failureExtent]string{noneFailed: "all ", allFailed: "no "}[e] + noun
	}
	lowest, highest := 1.0, 0.0
	for _, o := range group {
		share := float64(attempts(o).Succeeded) / float64(attempts(o).Sent)
		lowest, highest = min(lowest, share), max(highest, share)
	}
	text := wholePercent(lowest)
	if wholePercent(highest) != text {
		text += " to " + wholePercent(highest)
	}
	return text + " of the " + noun
}

// sloppyAdvice explains that R+W>N does not prevent stale reads with sloppy quorums. If the run's
// faults showed that, it also describes how strict quorums behaved. It returns "" if the run has no
// sloppy configuration with R+W>N.
func sloppyAdvice(run *result.Run, faults []fault) string {
	sloppyOverlap := func(c result.Cell) bool { return c.Overlap && c.Levels.Sloppy }
	if !slices.ContainsFunc(run.Cells, sloppyOverlap) {
		return ""
	}
	for _, f := range faults {
		if !slices.ContainsFunc(f.observations, func(o observation) bool { return sloppyOverlap(*o.cell) && o.StaleReads.Stale > 0 }) {
			continue
		}
		text := "R+W>N did not prevent stale reads with sloppy quorums, because fallback nodes acknowledged writes or served reads " +
			"in place of owners that they could not reach."
		strict := slices.DeleteFunc(slices.Clone(f.observations), func(o observation) bool { return !o.cell.Overlap || o.cell.Levels.Sloppy })
		switch {
		case len(strict) == 0:
			return text + " Add --quorum sloppy,strict to compare with strict quorums."
		case slices.ContainsFunc(strict, func(o observation) bool { return o.StaleReads.Stale > 0 }):
			return text + " Strict quorums also had stale reads, which must not happen; please report this."
		case !slices.ContainsFunc(strict, observation.hadFailures):
			return text
		}
		return text + " With strict quorums (sloppy_quorum=false), requests that could not reach enough owners failed instead."
	}
	return "If a cluster has more nodes than replicas, sloppy quorums (the default) can return stale reads even with R+W>N. This can " +
		"happen from the start of a network partition until the hints are delivered. To see it, use --local 5 --r 2 --w 2 --during partition."
}
