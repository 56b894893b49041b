package main

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"
)

// column is a table column: its heading, and the function that formats its cell in a row.
type column struct {
	heading string
	cell    func(Row) string
}

// tableColumns returns the columns of a phase's table, including the ratios to each reference
// system that was measured.
func tableColumns(phase string, rows []Row) []column {
	milliseconds := func(of func(Row) Spread) func(Row) string {
		return func(r Row) string { return fmt.Sprintf("%.2f", of(r).Median/1000) }
	}
	unit, cpuFormat := "op", "%.0f"
	if phase == phaseBatch {
		unit, cpuFormat = "key", "%.1f"
	}
	rate := func(r Row) string { return r.Rate.formatRange("%.0f") }
	cpu := func(r Row) string { return r.ServerCPU.formatRange(cpuFormat) }
	p99, p999 := milliseconds(func(r Row) Spread { return r.P99 }), milliseconds(func(r Row) Spread { return r.P999 })
	ratio := func(r Row, system, op string, cell func(Row) string, trials Spread) string {
		i := slices.IndexFunc(rows, func(base Row) bool { return base.System == system && base.Op == op })
		if i < 0 {
			return "-"
		}
		return formatRatio(cell(r), cell(rows[i]), trials)
	}
	all := []column{
		{"operation", func(r Row) string { return r.Label }},
		{"system", func(r Row) string { return r.System }},
		{unit + "s/s", rate},
		{"p50 ms", milliseconds(func(r Row) Spread { return r.P50 })},
		{"p99 ms", p99},
		{"p99.9 ms", p999},
		{"CPU us/" + unit, cpu},
		{"generator us/" + unit, func(r Row) string { return r.GeneratorCPU.formatRange(cpuFormat) }},
	}
	if phase == phaseBatch {
		all = append(all, column{"x single: CPU", func(r Row) string { return ratio(r, r.System, singleOpOf(r.Op), cpu, r.CPURatioToSingle) }})
	}
	if slices.Contains(moreDataPhases(), phase) {
		all = append(all, column{"4 KiB reads/op", func(r Row) string { return fmt.Sprintf("%.2f", r.DiskReads.Median) }})
	}
	for _, base := range referenceSystems() {
		if !slices.Contains(systemNames(rows), base) {
			continue
		}
		against := func(cell func(Row) string, of func(Comparison) Spread) func(Row) string {
			return func(r Row) string {
				if i := slices.IndexFunc(r.Comparisons, func(a Comparison) bool { return a.System == base }); i >= 0 {
					return ratio(r, base, referenceOp(base, r.Op), cell, of(r.Comparisons[i]))
				}
				return "-"
			}
		}
		all = append(all, column{"x " + base + ": rate", against(rate, func(a Comparison) Spread { return a.Rate })},
			column{"p99", against(p99, func(a Comparison) Spread { return a.P99 })},
			column{"CPU", against(cpu, func(a Comparison) Spread { return a.ServerCPU })})
	}
	return all
}

// formatRange formats the median, followed by the minimum and maximum if they differ. It returns
// "-" for the zero Spread, which means that the value could not be measured.
func (s Spread) formatRange(format string) string {
	if s == (Spread{}) {
		return "-"
	}
	median, low, high := fmt.Sprintf(format, s.Median), fmt.Sprintf(format, s.Min), fmt.Sprintf(format, s.Max)
	if low == high {
		return median
	}
	return median + " (" + low + "-" + high + ")"
}

// formatRatio divides the numbers with which two table cells start, so that a reader who divides the printed figures gets
// the printed ratio. It adds the range of the trials' ratios, unless trials is zero. It returns "-" if a cell has no number.
func formatRatio(cell, baseCell string, trials Spread) string {
	var value, base float64
	_, err := fmt.Sscan(cell, &value)
	if _, baseErr := fmt.Sscan(baseCell, &base); err != nil || baseErr != nil || base <= 0 {
		return "-"
	}
	ratio := value / base
	if trials.Min == trials.Max {
		return fmt.Sprintf("%.2f", ratio)
	}
	return Spread{ratio, min(trials.Min, ratio), max(trials.Max, ratio)}.formatRange("%.2f")
}

const notes = "Figures are medians of the trials, with the minimum and maximum. x SYSTEM: this row divided by that system's " +
	"for the same kind of operation, with the range of that ratio over the trials: above 1 is better for rates, below 1 for latency and CPU. " +
	"CPU: of all three servers; generator: of the client side, which runs on the same cores, so a costly client lowers its system's rate. " +
	"When you compare systems, also compare their guarantees."

// renderMarkdown returns the report as Markdown. The columns are aligned, so that it is also
// readable in a terminal.
func (r *Report) renderMarkdown() []byte {
	w := &bytes.Buffer{}
	r.writeHeader(w)
	inMemory := fmt.Sprintf("In memory: %d keys", r.Load.Keys)
	limited := fmt.Sprintf("Limited memory: %d keys, whose values are %.1f times the limit of %d MiB per server", r.MoreData.LimitedKeys,
		float64(r.MoreData.LimitedKeys*r.Load.Bytes)/float64(r.MoreData.LimitMiB<<20), r.MoreData.LimitMiB)
	for _, phase := range []struct{ name, title string }{
		{phaseMax, "Highest rate: closed loop, one request outstanding per client"},
		{phaseBatch, fmt.Sprintf("Batches: %d clients with %d keys per request, compared with %d clients with single requests; latency per request",
			r.Batches.Clients, r.Batches.Keys, r.Load.Clients)},
		{phaseLarge, fmt.Sprintf("Large values: closed loop with %d clients and values of %d bytes", r.Large.Clients, r.Large.Bytes)},
		{phaseInMemory, inMemory}, {phaseInMemory + zipfian, inMemory + "; Zipfian"},
		{phaseLimited, limited}, {phaseLimited + zipfian, limited + "; Zipfian"},
	} {
		phaseRows := r.rowsOfPhase(phase.name)
		if len(phaseRows) == 0 {
			continue
		}
		all := tableColumns(phase.name, phaseRows)
		grid := make([][]string, len(phaseRows)+1)
		for _, c := range all {
			grid[0] = append(grid[0], c.heading)
			for i, row := range phaseRows {
				grid[i+1] = append(grid[i+1], c.cell(row))
			}
		}
		fmt.Fprintf(w, "\n### %s\n\n", phase.title)
		writeAlignedTable(w, grid)
	}
	if r.Failures != nil {
		r.Failures.writeTables(w)
	} else if r.Overload != nil {
		r.Overload.writeTables(w)
	} else {
		fmt.Fprintf(w, "\n%s\n\n", notes)
		writeAlignedTable(w, r.guaranteeTable())
		w.WriteString("\n")
	}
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

// writeAlignedTable writes grid as a Markdown table with aligned columns. The first row holds the
// headings.
func writeAlignedTable(w *bytes.Buffer, grid [][]string) {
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

// guaranteeTable returns a table of the guarantee of each operation. Systems with the same
// operation and guarantee share a row.
func (r *Report) guaranteeTable() [][]string {
	all := [][]string{{"system", "operation", "guarantee"}}
	for _, row := range r.Rows {
		i := slices.IndexFunc(all, func(p []string) bool { return p[1] == row.Label && p[2] == row.Guarantee })
		if i < 0 {
			all = append(all, []string{row.System, row.Label, row.Guarantee})
		} else if !slices.Contains(strings.Split(all[i][0], ", "), row.System) {
			all[i][0] += ", " + row.System
		}
	}
	return all
}

// writeHeader describes the command, machine, load and systems that produced the results.
func (r *Report) writeHeader(w *bytes.Buffer) {
	p := func(format string, args ...any) { fmt.Fprintf(w, "- "+format+"\n", args...) }
	p("made by: %s", r.Command)
	p("on %s UTC, in %.0f s", r.StartedAt.UTC().Format("2006-01-02 15:04"), r.Seconds)
	p("machine: %d cores (%s), %.1f GiB, data on %s, where one fsync takes %s; servers and generator on the same "+
		"machine, load on one system at a time",
		r.Machine.Cores, r.Machine.CPU, float64(r.Machine.MemoryBytes)/(1<<30), r.FileSystem, formatMillis(r.FsyncMicros))
	if r.Failures != nil {
		p("load: open loop, %d keys, values of %d bytes, a new cluster and %g s of warm-up for each row", r.Load.Keys, r.Load.Bytes, r.Load.WarmUp)
	} else if r.Overload != nil {
		p("load: open loop, %d%% writes, %d keys, values of %d bytes, %g s after %g s of settling; the capacity is the highest rate of %d or more clients",
			r.Overload.WritePercent, r.Load.Keys, r.Load.Bytes, r.Load.For, r.Load.WarmUp, r.Load.Clients)
		p("cores: %v", r.Overload.Cores)
	} else {
		p("load: %d clients, %d keys, values of %d bytes, %g s after %g s warm-up per trial, %d rounds of %d trials, order shuffled",
			r.Load.Clients, r.Load.Keys, r.Load.Bytes, r.Load.For, r.Load.WarmUp, r.Load.Rounds, r.Load.Trials)
	}
	if len(r.MoreData.Phases) > 0 {
		p("more data: %+v; the trials use --memory %dMiB in memory, and --memory %dMiB or GOMEMLIMIT=%dMiB under the limit", r.MoreData,
			inMemoryMiB, r.MoreData.nodeMemoryMiB(phaseLimited), r.MoreData.etcdHeapMiB())
	}
	for _, s := range r.Systems {
		p("%s: %s; %s", s.Name, s.Version, s.Setting)
		for _, c := range s.Commands {
			fmt.Fprintf(w, "    %s\n", c)
		}
	}
}

func (r *Report) rowsOfPhase(name string) []Row {
	return slices.DeleteFunc(slices.Clone(r.Rows), func(row Row) bool { return row.Phase != name })
}
