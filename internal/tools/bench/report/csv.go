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
			add(prefix+"errors", float64(all.Failed()), all.Count > 0)
			add(prefix+"cpu_us_per_op", cpuPerOp(load, load.Nodes...), len(load.BeforeFaults) == 0)
			for _, kind := range operationKinds(run.Cells) {
				add(prefix+kind+"_p50_us", faultFreeOp(load, kind).Latency.P50, true)
				add(prefix+kind+"_p99_us", faultFreeOp(load, kind).Latency.P99, true)
			}
		}
		probes := cmp.Or(c.StaleReads, &result.StaleReads{})
		add("stale_reads", float64(probes.Stale), c.StaleReads != nil)
		add("sampled_reads", float64(probes.Reads), c.StaleReads != nil)
		rows = append(rows, row)
		rows[0] = header
	}
	return csv.NewWriter(w).WriteAll(rows)
}
