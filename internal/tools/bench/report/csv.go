package report

import (
	"cmp"
	"encoding/csv"
	"fmt"
	"io"
	"math"
	"strconv"

	"cartwheel/internal/tools/bench/result"
)

// CSV writes a header, and a row with the figures of the summary tables for each configuration. The names of the columns
// follow the JSON. A figure that was not measured is empty. CSV returns any error from w.
func CSV(w io.Writer, run *result.Run) error {
	rows := [][]string{nil}
	for _, c := range run.Cells {
		l := c.Levels
		header := []string{"name", "n", "r", "w", "sloppy", "r_plus_w_greater_than_n"}
		row := []string{c.Name, fmt.Sprint(l.N), l.R, l.W, fmt.Sprint(l.Sloppy), fmt.Sprint(c.Overlap)}
		add := func(name string, value float64, measured bool) {
			if header, row = append(header, name), append(row, ""); measured && isFinite(value) {
				row[len(row)-1] = strconv.FormatFloat(math.Round(value*10)/10, 'f', -1, 64)
			}
		}
		loads := []*result.Cell{&c, cmp.Or(c.WithoutContext, &result.Cell{})}
		if run.Load.Writes == result.WithoutContext {
			loads = []*result.Cell{{}, &c}
		}
		for i, load := range loads {
			prefix, all := []string{"", "without_context_"}[i], faultFreeOp(load, kindAll)
			add(prefix+"rate", all.Rate, true)
			add(prefix+"errors", float64(all.Failed()), all.Count+all.Failed() > 0)
			add(prefix+"cpu_us_per_op", cpuPerOp(load, load.Nodes...), len(load.BeforeFaults) == 0)
			for _, kind := range operationKinds(run.Cells) {
				add(prefix+kind+"_p50_us", faultFreeOp(load, kind).Latency.P50, true)
				add(prefix+kind+"_p99_us", faultFreeOp(load, kind).Latency.P99, true)
			}
		}
		probes := cmp.Or(c.StaleReads, &result.StaleReads{})
		add("stale_reads", float64(probes.Stale), c.StaleReads != nil)
		add("sampled_reads", float64(probes.Reads), c.StaleReads != nil)

		// Released columns keep their positions, so these columns come last.
		add("tolerated_failures", float64(c.ToleratedFailures(run.Cluster)), true)
		belowV1 := faultFreeOp(loads[1], kindAll)
		add("without_context_siblings", float64(belowV1.Siblings), belowV1.Count > 0)
		addFaultColumns(add, c.Events)
		if hasRounds(run) {
			addRangeColumns(add, "", loads[0])
			addRangeColumns(add, "without_context_", loads[1])
		}
		if run.Unfinished != "" {
			header = append(header, "unfinished")
			row = append(row, "true")
		}

		rows = append(rows, row)
		rows[0] = header
	}
	return csv.NewWriter(w).WriteAll(rows)
}

// addColumn appends a column to the current row.
type addColumn func(name string, value float64, measured bool)

// addFaultColumns adds the counts of each fault, with names such as fault1_reads_served.
func addFaultColumns(add addColumn, events []result.Event) {
	for i, e := range events {
		probes := cmp.Or(e.Availability, &result.Availability{})
		addCount := func(name string, count int64) {
			add(fmt.Sprintf("fault%d_%s", i+1, name), float64(count), e.Availability != nil)
		}
		addAttempts := func(kind string, a result.Attempts) {
			addCount(kind+"_served", a.Succeeded)
			addCount(kind+"_late", countLate(a.Errors))
			addCount(kind+"_failed", countFailed(a))
			addCount(kind+"_unsent", a.Unsent)
		}

		addAttempts("reads", probes.Reads)
		addAttempts("writes", probes.Writes)
		addAttempts("read_backs", probes.ReadBacks)
		addCount("stale_reads", probes.StaleReads.Stale)
	}
}

// addRangeColumns adds the figures of the table of rounds for one load.
func addRangeColumns(add addColumn, prefix string, load *result.Cell) {
	lowest, highest := rangeOf(load, totalRate)
	add(prefix+"rate_min", lowest, true)
	add(prefix+"rate_max", highest, true)

	lowest, highest = rangeOf(load, meanLatency)
	add(prefix+"mean_us", meanLatency(load), true)
	add(prefix+"mean_us_min", lowest, true)
	add(prefix+"mean_us_max", highest, true)
}
