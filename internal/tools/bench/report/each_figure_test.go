package report

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"cartwheel/internal/tools/bench/result"
)

// distinctOp returns an operation whose figures all differ. Its latencies follow base, in microseconds.
func distinctOp(kind string, base int64) result.Op {
	b := float64(base)
	return result.Op{
		Kind: kind, Count: 100 * base, Rate: b + 8, NotFound: base + 9, Siblings: base + 10,
		Errors:  map[string]int64{"503": base / 10},
		Latency: result.Latency{Min: b + 1, P50: b + 2, Mean: b + 3, P90: b + 4, P99: b + 5, P999: b + 6, Max: b + 7},
	}
}

func distinctOps(base int64) []result.Op {
	return []result.Op{distinctOp("all", base), distinctOp("get", base+20), distinctOp("put", base+40)}
}

func distinctAttempts(base int64) result.Attempts {
	return result.Attempts{
		Sent: 1000 + 4*base, Succeeded: 1000 + base, Unsent: 5 * base,
		Errors: map[string]int64{"timeout": base, "503": 2 * base},
	}
}

// distinctRun returns a run in which a report cannot show one figure for another without changing.
func distinctRun() *result.Run {
	c := cellWith(1, 2, 0, 0, 31)
	c.Seconds = 4
	c.Ops = distinctOps(100)
	c.Nodes = []result.Usage{{Name: "n1", CPUSeconds: 1, RSSBytes: 11 << 20}, {Name: "n2", CPUSeconds: 2, RSSBytes: 12 << 20}}
	c.Generator = result.Usage{Name: "generator", CPUSeconds: 5, RSSBytes: 13 << 20}
	c.Timeline = []result.Point{
		{At: 0, Seconds: 3, Count: 6000, Errors: 600, P50: 71, P99: 172, Max: 973},
		{At: 3, Seconds: 1, Count: 4000, Errors: 400, P50: 81, P99: 182, Max: 983},
	}

	withoutContext := c
	withoutContext.Ops = distinctOps(200)
	withoutContext.StaleReads = nil
	c.WithoutContext = &withoutContext

	c.StaleReads.DivideByZone(8, 400)
	c.Staleness = &result.Staleness{
		Writes: 1700, Samples: 1800,
		Times:    []result.Freshness{{Reads: 1000, Fresh: 969, Predicted: 0.95}, {Delay: 500, Reads: 500, Fresh: 490, Predicted: 0.99}},
		Versions: []result.VersionLag{{Reads: 200, Fresh: 160, Predicted: 0.7}, {K: 1, Reads: 200, Fresh: 180, Predicted: 0.85}},
	}
	return runOf(c)
}

// distinctFaultRun adds a fault and rounds. With only one kind of operation, its summary has a p99.9.
func distinctFaultRun() *result.Run {
	run := distinctRun()
	run.Load.Mix = map[string]float64{"get": 1}

	c := &run.Cells[0]
	c.WithoutContext = nil
	c.Staleness = nil
	c.BeforeFaults = distinctOps(400)
	c.Events = []result.Event{{Name: "kill", Nodes: []string{"n3"}, Begin: 1, End: 2, Availability: &result.Availability{
		Deadline:   750_000,
		Reads:      distinctAttempts(7),
		Writes:     distinctAttempts(11),
		ReadBacks:  distinctAttempts(13),
		StaleReads: result.NewStaleReads(17, 1013),
	}}}
	c.Rounds = []result.Cell{{BeforeFaults: distinctOps(500), Events: c.Events}, {BeforeFaults: distinctOps(300), Events: c.Events}}
	return run
}

// writeFigures writes all tables of a run, the values that its charts compare, and its exports.
func writeFigures(out *strings.Builder, run *result.Run) error {
	tables := append(summaryTables(run), faultTable(run), roundsTable(run))
	for _, s := range buildSections(run) {
		tables = append(tables, s.Tables...)
	}
	for _, t := range slices.DeleteFunc(tables, func(t table) bool { return len(t.Rows) == 0 }) {
		fmt.Fprintln(out, strings.Join(t.Header, " | "))
		for _, row := range t.Rows {
			fmt.Fprintln(out, strings.Join(row, " | "))
		}
		fmt.Fprintln(out)
	}

	for _, m := range comparisonMetrics(run.Cells) {
		fmt.Fprintf(out, "%s: %.4g\n", m.title, m.value(&run.Cells[0]))
	}
	fmt.Fprintln(out)
	return errors.Join(CSV(out, run), Benchstat(out, run))
}

func TestEachFigureIsInItsOwnColumn(t *testing.T) {
	for file, run := range map[string]*result.Run{"figures.txt": distinctRun(), "figures-fault.txt": distinctFaultRun()} {
		var got strings.Builder
		if err := writeFigures(&got, run); err != nil {
			t.Fatal(err)
		}

		want, err := os.ReadFile("testdata/" + file)
		if err != nil {
			t.Fatal(err)
		}
		if got.String() != string(want) {
			t.Errorf("%s: got\n%swant\n%s", file, &got, want)
		}
	}
}

func TestChartsDrawTheirOwnFigures(t *testing.T) {
	before := allCharts(distinctRun())
	for figure, tc := range map[string]struct {
		change func(*result.Cell)
		charts string
	}{
		"p90":                       {func(c *result.Cell) { c.Ops[1].Latency.P90 -= 10 }, "distribution-get"},
		"p99.9":                     {func(c *result.Cell) { c.Ops[2].Latency.P999 += 10 }, "distribution-put"},
		"operations of an interval": {func(c *result.Cell) { c.Timeline[0].Count += 900 }, "timeline"},
		"errors of an interval":     {func(c *result.Cell) { c.Timeline[0].Errors += 900 }, "timeline"},
		"p50 of an interval":        {func(c *result.Cell) { c.Timeline[0].P50 += 20 }, "timeline"},
		"p99 of an interval":        {func(c *result.Cell) { c.Timeline[0].P99 += 20 }, "timeline"},
		"fresh reads by time":       {func(c *result.Cell) { c.Staleness.Times[1].Fresh++ }, "fresh-time"},
		"prediction by time":        {func(c *result.Cell) { c.Staleness.Times[1].Predicted = 0.97 }, "fresh-time"},
		"fresh reads by version":    {func(c *result.Cell) { c.Staleness.Versions[1].Fresh++ }, "fresh-versions"},
		"prediction by version":     {func(c *result.Cell) { c.Staleness.Versions[1].Predicted = 0.8 }, "fresh-versions"},
	} {
		run := distinctRun()
		tc.change(&run.Cells[0])

		var changed []string
		for i, c := range allCharts(run) {
			if c.SVG() != before[i].SVG() {
				changed = append(changed, c.ID)
			}
		}
		if got := strings.Join(changed, " "); got != tc.charts {
			t.Errorf("%s: the charts %q have changed, want %q", figure, got, tc.charts)
		}
	}
}
