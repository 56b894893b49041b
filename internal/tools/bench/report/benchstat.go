package report

import (
	"fmt"
	"io"
	"strings"

	"cartwheel/internal/tools/bench/result"
)

// Benchstat writes the figures of the summary tables in Go's benchmark format, with one line for each
// round, configuration, kind of write and kind of operation. It returns any error from w.
func Benchstat(w io.Writer, run *result.Run) error {
	// benchstat compares only files whose headers are equal, so the header describes the load. It has
	// nothing that a user may want to compare, such as the version, the cluster or the machine.
	var b strings.Builder
	fmt.Fprintf(&b, "workload: %s\n", escapeUnprintable(run.Load.Workload))
	fmt.Fprintf(&b, "clients: %d\n", run.Load.Clients)
	fmt.Fprintf(&b, "rate: %g\n", run.Load.Rate)
	fmt.Fprintf(&b, "keys: %d\n", run.Load.Keys)
	fmt.Fprintf(&b, "value-bytes: %d-%d\n", run.Load.ValueMin, run.Load.ValueMax)
	if run.Unfinished != "" {
		fmt.Fprintf(&b, "# %s\n", describeUnfinished(run))
	}

	for _, c := range cellsOf(run) {
		for _, l := range loadsOf(run, c) {
			for _, kind := range appendUnique(operationKinds([]result.Cell{*l.Cell}), kindAll) {
				name := "Benchmark" + capitalize(slugify(kind)) + benchmarkKeys(c) + "/writes=" + l.writes
				for _, round := range roundsOf(l.Cell) {
					b.WriteString(benchmarkLine(name, faultFreeOp(&round, kind)))
				}
			}
		}
	}

	_, err := io.WriteString(w, b.String())
	return err
}

func capitalize(word string) string {
	first := min(len(word), 1)
	return strings.ToUpper(word[:first]) + word[first:]
}

// benchmarkKeys returns the part of a benchmark's name that identifies a configuration, such as "/n=3/r=2/w=2".
func benchmarkKeys(c *result.Cell) string {
	l := c.Levels
	keys := fmt.Sprintf("/n=%d", l.N)
	for _, param := range [][2]string{{"r", l.R}, {"w", l.W}, {"pr", l.PR}, {"pw", l.PW}, {"dw", l.DW}} {
		if param[1] != "" {
			keys += "/" + param[0] + "=" + param[1]
		}
	}

	if !l.Sloppy {
		keys += "/sloppy=false"
	}
	if c.Load != nil {
		keys += "/load=" + slugify(c.Name)
	}
	return keys
}

// benchmarkLine returns the line for one round, in which ns/op is the mean latency. It returns "" if no
// such operation was due.
func benchmarkLine(name string, o result.Op) string {
	due := countSucceeded(o) + o.Failed()
	if due == 0 {
		return ""
	}

	line := fmt.Sprintf("%s %d", name, due)
	if isFinite(o.Latency.Mean) {
		line += fmt.Sprintf(" %.0f ns/op", 1000*o.Latency.Mean)
	}
	if formatP99(o, 1) != dash {
		line += fmt.Sprintf(" %.0f p99-ns", 1000*o.Latency.P99)
	}
	return line + fmt.Sprintf(" %.2f ops/s %.4g errors/op\n", o.Rate, float64(o.Failed())/float64(due))
}
