package report

import (
	"fmt"
	"slices"
	"strings"

	"cartwheel/internal/tools/bench/result"
)

// table is rows of text under a header, for the terminal and the page.
type table struct {
	Caption string
	Head    []string
	Rows    [][]string
	Left    int // the number of leading columns that are aligned left; at least the first one is
}

// Numeric reports whether the i-th column is aligned right.
func (t table) Numeric(i int) bool { return i >= max(t.Left, 1) }

// The columns that the summary and the table of faults share.
const (
	overlapColumn = "R+W>N"
	staleColumn   = "stale reads"
)

// maxKinds is the number of kinds of operation that can have their own columns in a line of a terminal.
const maxKinds = 2

// summary has one row for each configuration. Each kind of operation has its own latency columns, because R slows only
// reads and W only writes.
func summary(run *result.Run) table {
	t := table{Caption: "All configurations", Head: []string{"configuration", overlapColumn, "ops/s"}}
	apart := kinds(run.Cells)
	if len(apart) < 2 || len(apart) > maxKinds {
		apart = nil
		t.Head = append(t.Head, "p50", "p99", "p99.9")
	}
	for _, kind := range apart {
		t.Head = append(t.Head, clip(kind, 8)+" p50", clip(kind, 8)+" p99")
	}
	t.Head = append(t.Head, "errors")
	cpu, stale := showsCPU(run), measuredStaleness(run.Cells)
	if cpu {
		t.Head = append(t.Head, "CPU/op")
	}
	if stale {
		t.Head = append(t.Head, staleColumn)
	}
	for i := range run.Cells {
		c := &run.Cells[i]
		sum := op(c, all)
		row := []string{cellName(c), yesNo(c.Overlap), perSecond(sum.Rate)}
		if len(apart) == 0 {
			row = append(row, inMicros(sum.Latency.P50), inMicros(sum.Latency.P99), inMicros(sum.Latency.P999))
		}
		for _, kind := range apart {
			l := op(c, kind).Latency
			row = append(row, inMicros(l.P50), inMicros(l.P99))
		}
		row = append(row, thousands(sum.Failed()))
		if cpu {
			row = append(row, inMicros(cpuPerOp(c, c.Nodes...)))
		}
		if stale {
			row = append(row, staleText(c.StaleReads))
		}
		t.Rows = append(t.Rows, row)
	}
	return t
}

func hasFaults(run *result.Run) bool {
	return slices.ContainsFunc(run.Cells, func(c result.Cell) bool { return len(c.BeforeFaults) > 0 })
}

// showsCPU reports whether the summary has the column of CPU time. That time covers the faults too, so it does not
// belong in a table of the time before them.
func showsCPU(run *result.Run) bool { return !hasFaults(run) }

func measuredStaleness(cells []result.Cell) bool {
	return slices.ContainsFunc(cells, func(c result.Cell) bool { return c.StaleReads != nil })
}

func yesNo(b bool) string {
	if b {
		return "yes"
	}
	return "no"
}

// staleText prints a count of stale reads.
func staleText(s *result.StaleReads) string {
	if s == nil {
		return dash
	}
	return countText(s.Stale, s.Reads)
}

// countText prints "3 of 4,812", and says if the samples are too few to judge from.
func countText(part, whole int64) string {
	text := thousands(part) + " of " + thousands(whole)
	switch {
	case whole == 0:
		return "no samples"
	case whole < result.MinSamples:
		return text + " (too few)"
	}
	return text
}

// maxCellNotes limits the notes that are about single configurations.
const maxCellNotes = 10

// notes returns the sentences that explain the summary.
func notes(run *result.Run) (list []string) {
	if hasFaults(run) {
		list = append(list, "These figures were measured while no fault was in force.")
	}
	if measuredStaleness(run.Cells) {
		list = append(list, "Stale reads are the worst case: each read directly follows a write of its key through another node.")
	}
	if nodes := withoutCPU(run.Cells); len(nodes) > 0 && showsCPU(run) {
		list = append(list, "CPU/op is missing because the CPU time of "+listed(nodes)+" is unknown or too short to measure.")
	}
	var single []string
	for i := range run.Cells {
		c := &run.Cells[i]
		if o := op(c, all); o.Failed() > 0 {
			single = append(single, "Errors with "+cellName(c)+": "+errorKinds(o.Errors)+".")
		}
		if laterStale(c) > 0 && c.StaleReads.Stale == 0 {
			single = append(single, "With "+cellName(c)+", "+staleClause(c)+".")
		}
	}
	if left := len(single) - maxCellNotes; left > 0 {
		single = append(single[:maxCellNotes], fmt.Sprintf("See the JSON for %s.", plural(left, "more note")))
	}
	return append(list, single...)
}

// setting describes the cluster and the load in one sentence.
func setting(run *result.Run) string {
	c, l := run.Cluster, run.Load
	parts := []string{plural(c.Members, "node")}
	if c.Local {
		parts[0] = plural(c.Members, "local node")
	}
	if len(c.Links) > 0 {
		parts = append(parts, "simulated round trips "+delays(c.Links))
	}
	if len(c.Nodes) < c.Members {
		var names []string
		for _, n := range c.Nodes {
			names = append(names, clip(n.Name, 24))
		}
		parts = append(parts, "requests to "+listed(names))
	}
	clients := plural(l.Clients, "client")
	if l.Rate > 0 {
		clients = perSecond(l.Rate) + " operations/s"
	}
	return strings.Join(append(parts, mix(l), clients), "; ") + "."
}

// mix describes a workload in a few words.
func mix(l result.Load) string {
	switch reads, writes := l.Mix["get"], l.Mix["put"]; {
	case reads > 0 && writes > 0:
		return percent(reads) + " reads"
	case reads == 1:
		return "only reads"
	case writes == 1:
		return "only writes"
	}
	return "workload " + clip(l.Workload, 24)
}

// delays describes simulated delays: each link if they are few, and otherwise their range.
func delays(links []result.Link) string {
	const few = 3
	if len(links) > few {
		least, most := links[0].RoundTrip, links[0].RoundTrip
		for _, l := range links {
			least, most = min(least, l.RoundTrip), max(most, l.RoundTrip)
		}
		if least == most {
			return tickMicros(most)
		}
		return tickMicros(least) + " to " + tickMicros(most)
	}
	var parts []string
	for _, l := range links {
		parts = append(parts, fmt.Sprintf("%s-%s %s", clip(l.From, 24), clip(l.To, 24), tickMicros(l.RoundTrip)))
	}
	return strings.Join(parts, ", ")
}
