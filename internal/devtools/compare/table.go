package main

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"
)

// column of a table: what stands above it, and what it says of a row.
type column struct {
	head string
	cell func(Row) string
}

// columns returns those of a phase. Ratios stand beside each base that was measured.
func columns(phase string, measured []string) []column {
	milliseconds := func(of func(Row) Spread) func(Row) string {
		return func(r Row) string { return fmt.Sprintf("%.2f", of(r).Median/1000) }
	}
	all := []column{
		{"operation", func(r Row) string { return r.Label }},
		{"system", func(r Row) string { return r.System }},
		{"ops/s", func(r Row) string { return r.Rate.text("%.0f") }},
		{"p50 ms", milliseconds(func(r Row) Spread { return r.P50 })},
		{"p99 ms", milliseconds(func(r Row) Spread { return r.P99 })},
		{"p99.9 ms", milliseconds(func(r Row) Spread { return r.P999 })},
		{"CPU us/op", func(r Row) string { return r.ServerCPU.text("%.0f") }},
		{"generator us/op", func(r Row) string { return r.GeneratorCPU.text("%.0f") }},
	}
	if phase == phaseGrown {
		all = slices.Insert(all, 1, column{"keys", func(r Row) string { return fmt.Sprint(r.Keys) }})
	}
	for _, base := range bases() {
		if !slices.Contains(measured, base) {
			continue
		}
		against := func(of func(Against) Spread) func(Row) string {
			return func(r Row) string {
				if i := slices.IndexFunc(r.Against, func(a Against) bool { return a.System == base }); i >= 0 {
					return of(r.Against[i]).text("%.2f")
				}
				return "-"
			}
		}
		high := column{"p99", against(func(a Against) Spread { return a.P99 })}
		if phase == phaseTail { // their rates are chosen, not reached
			high.head = "x " + base + ": p99"
			all = append(all, high, column{"p99.9", against(func(a Against) Spread { return a.P999 })})
			continue
		}
		all = append(all, column{"x " + base + ": rate", against(func(a Against) Spread { return a.Rate })}, high,
			column{"CPU", against(func(a Against) Spread { return a.ServerCPU })})
	}
	return all
}

// text is the median, and the least and the most where they differ from it. A figure that is 0
// could not be read.
func (s Spread) text(format string) string {
	if s == (Spread{}) {
		return "-"
	}
	median, low, high := fmt.Sprintf(format, s.Median), fmt.Sprintf(format, s.Min), fmt.Sprintf(format, s.Max)
	if low == high {
		return median
	}
	return median + " (" + low + "-" + high + ")"
}

const notes = "Figures are medians of the trials, with the minimum and maximum. x SYSTEM: this row divided by that system's " +
	"for the same kind of operation, for each trial, and then the median: above 1 is better for rates, below 1 for latency and CPU. " +
	"CPU: of all three servers; generator: of the client side, which runs on the same cores, so a costly client lowers its system's rate. " +
	"When you compare systems, also compare their guarantees."

// table returns the report in Markdown whose columns are aligned, for a terminal as for a document.
func (r *Report) table() []byte {
	w := &bytes.Buffer{}
	r.head(w)
	for _, phase := range []struct{ name, title string }{
		{phaseMax, "Highest rate: closed loop, one request outstanding per client"},
		{phaseTail, "Tail: open loop at half of each system's own highest rate, latency from the intended start"},
		{phaseGrown, "More data: closed loop; one system after the other, loaded once and measured several times in a row"},
	} {
		mine := r.phase(phase.name)
		if len(mine) == 0 {
			continue
		}
		all := columns(phase.name, names(mine))
		grid := make([][]string, len(mine)+1)
		for _, c := range all {
			grid[0] = append(grid[0], c.head)
			for i, row := range mine {
				grid[i+1] = append(grid[i+1], c.cell(row))
			}
		}
		fmt.Fprintf(w, "\n### %s\n\n", phase.title)
		align(w, grid)
	}
	fmt.Fprintf(w, "\n%s\n\n", notes)
	align(w, r.promises())
	w.WriteString("\n")
	for _, row := range r.Rows {
		if row.Errors+row.Unfinished > 0 {
			fmt.Fprintf(w, "- %s, %s, %s: %d errors, %d unfinished\n", row.System, row.Label, row.Phase, row.Errors, row.Unfinished)
		}
	}
	for _, m := range r.Missing {
		fmt.Fprintf(w, "- %s\n", m)
	}
	return w.Bytes()
}

// align writes a table, the first row of which is its head.
func align(w *bytes.Buffer, grid [][]string) {
	widths := make([]int, len(grid[0]))
	for _, row := range grid {
		for i, text := range row {
			widths[i] = max(widths[i], utf8.RuneCountInString(text))
		}
	}
	for i, row := range grid {
		for j, text := range row {
			fmt.Fprintf(w, "| %-*s ", widths[j], text)
		}
		w.WriteString("|\n")
		if i == 0 {
			for _, width := range widths {
				w.WriteString("|" + strings.Repeat("-", width+2))
			}
			w.WriteString("|\n")
		}
	}
}

// promises returns what operations mean, as a table; systems that promise the same share a row.
func (r *Report) promises() [][]string {
	all := [][]string{{"system", "operation", "guarantee"}}
	for _, row := range r.phase(phaseMax) {
		i := slices.IndexFunc(all, func(p []string) bool { return p[1] == row.Label && p[2] == row.Promises })
		if i < 0 {
			all = append(all, []string{row.System, row.Label, row.Promises})
		} else {
			all[i][0] += ", " + row.System
		}
	}
	return all
}

// head says how the figures came about.
func (r *Report) head(w *bytes.Buffer) {
	p := func(format string, args ...any) { fmt.Fprintf(w, "- "+format+"\n", args...) }
	p("made by: %s", r.Command)
	p("on %s UTC, in %.0f s", r.Began.UTC().Format("2006-01-02 15:04"), r.Seconds)
	p("machine: %d cores (%s), %.1f GiB, data on %s, where one fsync takes %s; servers and generator on the same "+
		"machine, load on one system at a time",
		r.Machine.Cores, r.Machine.CPU, float64(r.Machine.MemoryBytes)/(1<<30), r.FileSystem, millis(r.FsyncMicros))
	p("load: %d clients, %d keys uniform, values of %d bytes, %g s after %g s warm-up per trial, %d rounds of %d trials, order shuffled",
		r.Load.Clients, r.Load.Keys, r.Load.Bytes, r.Load.For, r.Load.WarmUp, r.Load.Rounds, r.Load.Turns)
	for _, s := range r.Systems {
		p("%s: %s; %s", s.Name, s.Version, s.Setting)
		for _, c := range s.Commands {
			fmt.Fprintf(w, "    %s\n", c)
		}
	}
}

func (r *Report) phase(name string) []Row {
	return slices.DeleteFunc(slices.Clone(r.Rows), func(row Row) bool { return row.Phase != name })
}
