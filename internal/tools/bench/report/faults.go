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
				faults[j].observations = append(faults[j].observations, observation{c, countErrorsDuring(c, j), e.Availability})
			}
		}
	}
	return slices.DeleteFunc(faults, func(f fault) bool { return len(f.observations) == 0 })
}

// countErrorsDuring sums the errors in the intervals of each round's timeline that overlap the i-th fault.
func countErrorsDuring(c *result.Cell, i int) (count int64) {
	for _, round := range roundsOf(c) {
		for _, p := range round.Timeline {
			if e := round.Events[i]; p.At < e.End && p.At+p.Seconds > e.Begin {
				count += p.Errors
			}
		}
	}
	return count
}

func (f fault) nodeNames() string { return truncate(strings.Join(f.event.Nodes, ","), 24) }

// faultTable returns a table with one row for each fault and configuration.
func faultTable(run *result.Run) table {
	t := table{Caption: "During faults", LeftColumns: 2, isSecondary: true}
	for _, f := range faultsOf(run) {
		for _, o := range f.observations {
			names, entries := staleColumns(&o.StaleReads)
			t.Header = append([]string{"fault", "configuration", overlapColumn, "reads served", "writes served"}, names...)
			row := []string{truncate(f.event.Name, 24) + " " + f.nodeNames(), cellName(o.cell), overlapText(o.cell),
				formatServed(o.Reads), formatServed(o.Writes)}
			t.Header = append(t.Header, "late", "failed")
			lateCount := countLate(o.Reads.Errors) + countLate(o.Writes.Errors) + countLate(o.ReadBacks.Errors)
			failedCount := countFailed(o.Reads) + countFailed(o.Writes) + countFailed(o.ReadBacks)
			t.Rows = append(t.Rows, slices.Concat(row, entries, []string{formatCount(lateCount), formatCount(failedCount)}))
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
	return fmt.Sprintf("A request counts as served if it succeeded within %s, as late if it had no response by then, and as failed "+
		"if it returned an error. Requests were spread evenly over the running nodes. "+
		"The reads ask for keys that were stored before the fault, and fail if they find nothing. The writes are %s.",
		tickMicros(faults[0].observations[0].Deadline), describeProbeWrites(run.Load))
}

// describeProbeWrites names the kind of write with which package availability probes a load.
func describeProbeWrites(l result.Load) string {
	switch {
	case l.DataType != "":
		return "updates of a " + truncate(l.DataType, 24)
	case l.Writes == result.WithoutContext || l.Mix["update"] > 0:
		return "small, and read first"
	}
	return "small, and do not read first"
}

// probeWarnings returns the reasons why the table of faults may show something other than the faults.
func probeWarnings(run *result.Run) (list []string) {
	faults := faultsOf(run)
	if len(faults) == 0 {
		return nil
	}

	deadline := faults[0].observations[0].Deadline
	slow := filterCells(cellsOf(run), func(c *result.Cell) bool {
		return slices.ContainsFunc(c.BeforeFaults, func(o result.Op) bool { return o.Latency.P99 > deadline })
	})
	if len(slow) > 0 {
		list = append(list, fmt.Sprintf("With %s, requests missed the deadline of %s even before the fault, so the fault may not be "+
			"why requests were late. The deadline grows with --for, up to 1 s.", namesOf(slow), tickMicros(deadline)))
	}

	if idle := filterCells(cellsOf(run), func(c *result.Cell) bool { return hadFaultAfter(c, run.Load.For) }); len(idle) > 0 {
		list = append(list, fmt.Sprintf("With %s, a fault started only after the load had ended, because it waited for slow requests "+
			"or for a node to recover. Its figures describe an idle cluster. Increase --for.", namesOf(idle)))
	}

	var unsent int64
	fewestProbes := int64(result.MinSamples)
	for _, f := range faults {
		for _, o := range f.observations {
			unsent += o.Reads.Unsent + o.Writes.Unsent + o.ReadBacks.Unsent
			fewestProbes = min(fewestProbes, o.Writes.Sent)
		}
	}
	if fewestProbes > 0 && fewestProbes < result.MinSamples {
		_, unnoticed := wilsonInterval(0, fewestProbes)
		list = append(list, fmt.Sprintf("A fault had only %s, so its figures are rough, and can miss a failure of up to %s of the requests. "+
			"Raise --for, --count or a low --rate to get more probes.", pluralize(fewestProbes, "probe"), wholePercent(unnoticed)))
	}
	if unsent > 0 {
		list = append(list, fmt.Sprintf(`The benchmark could not send %s during the faults, because it had too many open files. `+
			`Raise "ulimit -n".`, pluralize(unsent, "request")))
	}
	return list
}

// hadFaultAfter reports whether any round had a fault that began only after the given number of seconds.
func hadFaultAfter(c *result.Cell, seconds float64) bool {
	isAfter := func(e result.Event) bool { return e.Begin > 0 && e.Begin >= seconds }
	return slices.ContainsFunc(roundsOf(c), func(round result.Cell) bool { return slices.ContainsFunc(round.Events, isAfter) })
}

// formatServed formats the share of successful requests, or their counts if there are too few
// requests for a share.
func formatServed(a result.Attempts) string {
	if a.Sent < result.MinOperations {
		return countText(a.Succeeded, a.Sent)
	}
	if a.Sent < result.MinSamples {
		return formatCount(a.Succeeded) + " of " + formatCount(a.Sent)
	}
	return formatRatio(a.Succeeded, a.Sent)
}

// faultFindings explains what the fault table cannot show, and adds advice on sloppy quorums. If the run had no faults, it
// suggests injecting one.
func faultFindings(run *result.Run) (list []result.Finding) {
	faults := faultsOf(run)
	for _, f := range faults {
		list = append(list, f.explainLoadErrors()...)
		list = append(list, f.explainFallbacks(run.Cluster)...)
	}
	canInjectFault := run.Cluster.Members > 1 && len(run.Cluster.Down) == 0
	if len(faults) == 0 && canInjectFault {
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

func (o observation) hadFailures() bool {
	return o.Reads.Succeeded < o.Reads.Sent || o.Writes.Succeeded < o.Writes.Sent || o.ReadBacks.Succeeded < o.ReadBacks.Sent
}

// explainLoadErrors returns a note if configurations served all probes while their load had errors. Only the load has
// requests in flight when a node is killed or paused.
func (f fault) explainLoadErrors() []result.Finding {
	var cells []*result.Cell
	var count int64
	for _, o := range f.observations {
		if o.loadErrors > 0 && !o.hadFailures() && o.Writes.Sent >= result.MinOperations {
			cells, count = append(cells, o.cell), count+o.loadErrors
		}
	}
	if count == 0 || f.event.Name != "kill" && f.event.Name != "pause" {
		return nil
	}
	return []result.Finding{newFinding("The table of faults counts only requests to the running nodes. "+
		"The load had %s with %s, probably from requests to %s.",
		pluralize(count, "error"), namesOf(cells), f.nodeNames())}
}

// explainFallbacks returns a note if configurations served their requests only with fallback nodes.
func (f fault) explainFallbacks(cluster result.Cluster) []result.Finding {
	var cells []*result.Cell
	for _, o := range f.observations {
		if neededFallbacks(o.cell, f.event, cluster) {
			cells = append(cells, o.cell)
		}
	}

	if len(cells) == 0 {
		return nil
	}
	return []result.Finding{newFinding("%s kept serving requests %s only because fallback nodes stood in for owners. "+
		"A read can then miss an acknowledged write, and reads of missing keys fail if fewer than R owners remain. "+
		"Add --quorum strict to count only owners.", namesOf(cells), duringClause(f.event))}
}

// neededFallbacks reports whether c served its requests although the fault stopped more nodes than c
// tolerates. With zones, those nodes may own different keys, so the result is false.
func neededFallbacks(c *result.Cell, e result.Event, cluster result.Cluster) bool {
	if isPartition(e) || len(cluster.Zones) > 1 {
		return false
	}

	exceedsTolerance := len(e.Nodes) > c.ToleratedFailures(cluster)
	return exceedsTolerance && c.Levels.Sloppy && bothSides.servedThroughout(c)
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
	return sloppyNote
}

// sloppyNote applies only to a cluster that has fallback nodes.
const sloppyNote = "If more owners are unreachable than a configuration tolerates, sloppy quorums (the default) can return stale reads " +
	"even with R+W>N. That needs more nodes than replicas. To see it, use --local 5 --r 2 --w 2 --during partition."

func hasFallbackNodes(run *result.Run) bool {
	return slices.ContainsFunc(run.Cells, func(c result.Cell) bool { return c.Replicas(run.Cluster) < run.Cluster.Members })
}
