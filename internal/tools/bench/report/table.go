package report

import (
	"fmt"
	"slices"
	"strings"

	"cartwheel/internal/tools/bench/result"
)

// table is a table of text, which both the terminal and the page can show. The page template uses
// its exported fields and methods.
type table struct {
	Caption     string
	Header      []string
	Rows        [][]string
	LeftColumns int // number of leading left-aligned columns; 0 means 1

	isSecondary bool // the table follows the main summary table, and has the same configurations
}

// IsNumeric reports whether the i-th column holds numbers, and is therefore aligned right.
func (t table) IsNumeric(i int) bool { return i >= max(t.LeftColumns, 1) }

// overlapColumn names a column of the summary table and of the fault table.
const overlapColumn = "R+W>N"

// toleratesNote explains toleratesColumn in one line of a terminal.
const (
	toleratesColumn = "tolerates"
	toleratesNote   = `"tolerates" counts the owners that may be down. Safety also needs R+W>N and W>1.`
)

// maxKinds is the number of kinds of operation whose latency columns fit into one line of a
// terminal.
const maxKinds = 2

// summaryTable returns a table with one row for each configuration. In a mixed workload, each kind
// of operation has its own latency columns, because R affects only reads and W only writes.
// The table of the additional load below /v1 does not repeat the tolerated failures.
func summaryTable(run *result.Run, isAdditional bool) table {
	t := table{Caption: "All configurations", Header: []string{"configuration", overlapColumn}, isSecondary: isAdditional}
	tolerance := !isAdditional && !comparesLoads(run)
	if tolerance {
		t.Header = append(t.Header, toleratesColumn)
	}
	t.Header = append(t.Header, "ops/s")
	if comparesLoads(run) {
		t.Caption, t.Header[0] = "All loads", "load"
	}
	if comparesSteps(run) {
		t.Caption, t.Header[0] = "All steps of consistency", "consistency"
	}
	separateKinds := workloadKinds(run)
	if len(separateKinds) < 2 || len(separateKinds) > maxKinds {
		separateKinds = nil
		t.Header = append(t.Header, "p50", "p99", "p99.9")
	}
	for _, kind := range separateKinds {
		t.Header = append(t.Header, truncate(kind, 8)+" p50", truncate(kind, 8)+" p99")
	}
	t.Header = append(t.Header, "errors")
	// Only the bucket of the load below /v1 keeps siblings.
	siblings := (isAdditional || run.Load.Writes == result.WithoutContext) && run.Load.Mix["get"] > 0
	if siblings {
		t.Header = append(t.Header, "siblings")
	}
	cpu, stale := showsCPU(run), hasStalenessResults(run.Cells)
	if cpu {
		t.Header = append(t.Header, "CPU/op")
	}
	if stale {
		names, _ := staleColumns(run.Cells[0].StaleReads)
		t.Header = append(t.Header, names...)
	}
	for i := range run.Cells {
		c := &run.Cells[i]
		sum := faultFreeOp(c, kindAll)
		rounds := len(roundsOf(c))
		row := []string{cellName(c), overlapText(c)}
		if tolerance {
			row = append(row, formatCount(c.ToleratedFailures(run.Cluster)))
		}
		row = append(row, formatRate(sum.Rate))
		if len(separateKinds) == 0 {
			row = append(row, formatMicros(sum.Latency.P50), formatP99(sum, rounds), formatP999(sum, rounds))
		}
		for _, kind := range separateKinds {
			o := faultFreeOp(c, kind)
			row = append(row, formatMicros(o.Latency.P50), formatP99(o, rounds))
		}
		row = append(row, formatCount(sum.Failed()))
		if siblings {
			reads := faultFreeOp(c, "get")
			row = append(row, formatCount(reads.Siblings)+" of "+formatCount(countSucceeded(reads)))
		}
		if cpu {
			row = append(row, formatMicros(cpuPerOp(c, c.Nodes...)))
		}
		if stale {
			_, entries := staleColumns(c.StaleReads)
			row = append(row, entries...)
		}
		t.Rows = append(t.Rows, row)
	}
	return t
}

func hasFaults(run *result.Run) bool {
	return slices.ContainsFunc(run.Cells, func(c result.Cell) bool { return len(c.BeforeFaults) > 0 })
}

// showsCPU reports whether the summary table has a column for CPU time. With faults, the table
// covers only the time before the first fault, whereas CPU time covers the whole measurement.
func showsCPU(run *result.Run) bool { return !hasFaults(run) }

func hasStalenessResults(cells []result.Cell) bool {
	return slices.ContainsFunc(cells, func(c result.Cell) bool { return c.StaleReads != nil })
}

// staleText formats a count of stale reads, or returns a dash if stale reads were not measured.
func staleText(s *result.StaleReads) string {
	if s == nil {
		return dash
	}
	if s.Stale > 0 { // Only the absence of stale reads needs many samples.
		return formatCount(s.Stale) + " of " + formatCount(s.Reads)
	}
	return countText(s.Stale, s.Reads)
}

// countText formats a count as in "3 of 4,812", and adds a remark if there are too few samples to
// draw a conclusion.
func countText(part, total int64) string {
	text := formatCount(part) + " of " + formatCount(total)
	switch {
	case total == 0:
		return "no samples"
	case total < result.MinSamples:
		return text + " (too few)"
	}
	return text
}

// maxCellNotes limits the number of notes about individual configurations.
const maxCellNotes = 10

// summaryNotes returns the sentences that explain the summary table.
func summaryNotes(run *result.Run) []string {
	return append(definitionsOf(run), notesOnFigures(run)...)
}

// definitionsOf returns the explanations that do not depend on the results. Only the page has them all.
func definitionsOf(run *result.Run) (list []string) {
	for _, t := range summaryTables(run) {
		if slices.Contains(t.Header, toleratesColumn) {
			list = append(list, toleratesNote+" With R+W>N, reads stay fresh while that many owners are down. With W=1, one lost disk can lose a write.")
		}
		if slices.Contains(t.Header, "siblings") {
			list = append(list, `"siblings" counts the reads that returned conflicting values with status 409. They are not errors.`)
		}
	}
	if comparesSteps(run) {
		list = append(list, stepsNote)
	}
	if slices.ContainsFunc(run.Cells, isZoned) {
		list = append(list, zonesNote)
	}
	if hasFaults(run) {
		list = append(list, "These figures were measured while no fault was in force.")
	}
	if hasStalenessResults(run.Cells) {
		list = append(list, "Stale reads follow a write at once through another node, and are an average over all pairs of nodes.")
	}
	if hasStalenessResults(run.Cells) && (run.Load.Writes == result.WithoutContext || run.Load.DataType != "") {
		list = append(list, "The probes for stale reads use the same quorums, but write plain objects without reading first.")
	}
	return list
}

// notesOnFigures returns the sentences that explain gaps and errors in the summary tables of this run.
func notesOnFigures(run *result.Run) (list []string) {
	if slices.ContainsFunc(summaryTables(run), lacksPercentile) {
		list = append(list, "A p99 needs 100 successful operations, and a p99.9 needs 1,000. Increase --for to get more.")
	}
	if comparesLoads(run) {
		l := run.Cells[0].Levels
		list = append(list, "All loads ran with "+cellName(&result.Cell{Levels: l})+". A put does not read first, like a PUT with a context.")
	}
	if nodes := nodesWithoutCPU(run.Cells); len(nodes) > 0 && showsCPU(run) {
		list = append(list, "CPU/op is missing because the CPU time of "+joinNames(nodes)+" is unknown or too short to measure.")
	}
	var cellNotes []string
	for i := range run.Cells {
		c := &run.Cells[i]
		if o := faultFreeOp(c, kindAll); o.Failed() > 0 {
			cellNotes = append(cellNotes, "Errors with "+cellName(c)+": "+errorKinds(o.Errors)+".")
		}
		if missing := countNotFound(c); missing > 0 {
			cellNotes = append(cellNotes, "With "+cellName(c)+", "+pluralize(missing, "read")+" found no value.")
		}
		if v1 := c.WithoutContext; v1 != nil && v1.Ops[0].Failed() > 0 {
			cellNotes = append(cellNotes, "Errors with "+cellName(c)+" and no context: "+errorKinds(v1.Ops[0].Errors)+".")
		}
		if otherStaleReads(c) > 0 && c.StaleReads.Stale == 0 {
			cellNotes = append(cellNotes, "With "+cellName(c)+", "+describeStaleReads(c)+".")
		}
	}
	if omitted := len(cellNotes) - maxCellNotes; omitted > 0 {
		cellNotes = append(cellNotes[:maxCellNotes], fmt.Sprintf("See the JSON for %s.", pluralize(omitted, "more note")))
	}
	return append(list, cellNotes...)
}

// countNotFound returns the number of reads that found no value, with both kinds of write.
func countNotFound(c *result.Cell) int64 {
	if c == nil {
		return 0
	}
	return faultFreeOp(c, kindAll).NotFound + countNotFound(c.WithoutContext)
}

// lacksPercentile reports whether a table has a dash in place of a p99 or a p99.9.
func lacksPercentile(t table) bool {
	for i, name := range t.Header {
		hasGap := slices.ContainsFunc(t.Rows, func(row []string) bool { return row[i] == dash })
		if strings.Contains(name, "p99") && hasGap {
			return true
		}
	}
	return false
}

// describeSetup describes the cluster and the load in one sentence.
func describeSetup(run *result.Run) string {
	c, l := run.Cluster, run.Load
	parts := []string{pluralize(c.Members, "node")}
	if c.Local {
		parts[0] = pluralize(c.Members, "local node")
	}
	if len(c.Zones) > 1 {
		parts[0] += " in " + pluralize(len(c.Zones), "zone")
	}
	if len(c.Down) > 0 {
		parts[0] += ", " + whileDownClause(c)
	}
	if len(c.Links) > 0 {
		parts = append(parts, "simulated round trips "+describeDelays(c.Links))
	}
	if len(c.Nodes) < c.Members {
		var names []string
		for _, n := range c.Nodes {
			names = append(names, truncate(n.Name, 24))
		}
		parts = append(parts, "requests to "+joinNames(names))
	}
	if l.RingAware {
		parts = append(parts, "requests go straight to the owners of their keys (--ring-aware)")
	}
	clients := pluralize(l.Clients, "client")
	if l.Rate > 0 {
		clients = formatRate(l.Rate) + " operations/s"
	}
	return strings.Join(append(parts, describeMix(l), clients), "; ") + "."
}

// describeMix describes a workload in a few words, such as "80% reads".
func describeMix(l result.Load) string {
	switch reads, writes := l.Mix["get"], l.Mix["put"]; {
	case reads > 0 && writes > 0 && len(l.Mix) == 2:
		return formatPercent(reads) + " reads"
	case reads == 1:
		return "only reads"
	case writes == 1:
		return "only writes"
	}
	return "workload " + truncate(l.Workload, 24)
}

// describeDelays describes the simulated round-trip times. It lists up to three links, and gives
// only the range for more links. links must not be empty.
func describeDelays(links []result.Link) string {
	const maxListed = 3
	if len(links) > maxListed {
		lowest, highest := links[0].RoundTrip, links[0].RoundTrip
		for _, l := range links {
			lowest, highest = min(lowest, l.RoundTrip), max(highest, l.RoundTrip)
		}
		if lowest == highest {
			return tickMicros(highest)
		}
		return tickMicros(lowest) + " to " + tickMicros(highest)
	}
	var parts []string
	for _, l := range links {
		parts = append(parts, fmt.Sprintf("%s-%s %s", truncate(l.From, 24), truncate(l.To, 24), tickMicros(l.RoundTrip)))
	}
	return strings.Join(parts, ", ")
}
