package report

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"cartwheel/internal/tools/bench/result"
)

func withN(n int) func(*result.Cell) {
	return func(c *result.Cell) {
		c.Name = strings.Replace(c.Name, "N=3", fmt.Sprint("N=", n), 1)
		c.Levels.N = n
		c.Overlap = c.EffectiveR+c.EffectiveW > n
	}
}

// withRounds adds a round for each mean latency, in milliseconds.
func withRounds(means ...float64) func(*result.Cell) {
	return func(c *result.Cell) {
		for _, mean := range means {
			round := cellWith(c.EffectiveR, c.EffectiveW, mean, mean, 0)
			round.Events = c.Events
			c.Rounds = append(c.Rounds, round)
		}
	}
}

// threeOrFiveRun compares majorities of three and of five replicas while two of five nodes are down.
func threeOrFiveRun(slowestRoundOfThree float64) *result.Run {
	survives := withFault("kill", 600, 600, 0)
	run := runOf(
		cellWith(2, 2, 10, 10, 0, survives, withRounds(9, 10, slowestRoundOfThree)),
		cellWith(3, 3, 15, 15, 0, survives, withRounds(14, 15, 16), withN(5)),
	)
	run.Cluster.Members = 5
	for _, c := range run.Cells {
		c.Events[0].Nodes = []string{"n4", "n5"}
	}
	return run
}

// runWithoutStaleness returns a run on a running cluster, in which the given nodes received requests.
func runWithoutStaleness(isRingAware bool, urls ...string) *result.Run {
	run := runOf(cellWith(2, 2, 5, 5, 0))
	run.Cells[0].StaleReads = nil
	run.Load.RingAware = isRingAware

	run.Cluster = result.Cluster{Members: 2}
	for _, url := range urls {
		run.Cluster.Nodes = append(run.Cluster.Nodes, result.Node{URL: url})
	}
	return run
}

func TestReportsStateTheFigures(t *testing.T) {
	conflicts := bothWritesRun()
	conflicts.Cells[0].WithoutContext.Ops[1].Siblings = 51
	conflicts.Cells[0].WithoutContext.Ops[0].NotFound = 7

	oneRead := runOf(cellWith(2, 2, 5, 5, 0))
	oneRead.Cells[0].Ops = oneRead.Cells[0].Ops[:2]
	oneRead.Cells[0].Ops[1].Count = 1

	pacedSteps := runOf(cellWith(2, 2, 5, 5, 0))
	pacedSteps.Cells[0].Consistency = "quorum"
	pacedSteps.Ratios = []result.Ratio{{Name: pacedSteps.Cells[0].Name, Throughput: 0.93}}
	pacedSteps.Load.Rate = 30

	unreadable := classicRun()
	unreadable.Cells[1].Events[0].Availability.ReadBacks = result.Attempts{Sent: 600, Succeeded: 550}

	overloaded := runOf(cellWith(2, 2, 900, 900, 0), cellWith(1, 1, 5, 5, 0))
	overloaded.Load.Rate = 200
	overloaded.Cells[1].Ops[0].Rate = 199

	shortRounds := runOf(cellWith(2, 2, 7, 7, 0, withRounds(7, 7, 7, 7, 7)))
	shortRounds.Cells[0].Ops[1].Count = 5 * 20

	laterErrors := runOf(cellWith(2, 2, 5, 5, 0, withFault("kill", 600, 600, 0), withRounds(5, 5, 5)))
	laterErrors.Load.For = 9
	for i := range laterErrors.Cells[0].Rounds {
		round := &laterErrors.Cells[0].Rounds[i]
		round.Events = []result.Event{{Begin: float64(i), End: float64(i + 1)}}
		round.Timeline = []result.Point{{At: float64(i), Seconds: 1, Errors: int64(i)}}
	}

	fewProbes := classicRun()
	fewProbes.Cells[1].Events[0].Availability.Writes = result.Attempts{Sent: 20, Succeeded: 20}

	delayedFault := classicRun()
	delayedFault.Load.For = 9
	delayedFault.Cells[1].Events[0].Begin = 9

	sized := classicRun()
	sized.Load = result.Load{Workload: "put", Clients: 6, Rate: 0.5, Keys: 2000, ValueMin: 100, ValueMax: 4096}

	distantNode := runOf(cellWith(2, 2, 8, 10, 0))
	distantNode.Cells[0].Ops[1].Latency.P90 = 80_000
	distantNode.Cells[0].Ops[2].Latency.P90 = 29_000

	busyMachine := threeOrFiveRun(11)
	busyMachine.Cells[0].MachineLoad = &result.MachineLoad{Others: 0.9}

	failingThree := threeOrFiveRun(11)
	failingThree.Cells[0].Ops[0].Errors = map[string]int64{"503": 100}
	failingThree.Cells[0].Ops[1].Errors = map[string]int64{"503": 100}

	for name, tc := range map[string]struct {
		run   *result.Run
		says  []string
		omits string
	}{
		"disjoint ranges": {threeOrFiveRun(11), []string{
			"Use N=5 R=3 W=3.", "tolerates 2 failed owners, whereas N=3 R=2 W=2 tolerates 1", "It tolerates only 1 failed owner.",
			"5 copies of the data instead of 3, and a mean latency of 15.0 ms instead of 10.0 ms", "only because fallback nodes",
			"10.0 ms 9.00 ms to 11.0 ms", ",10000,9000,11000,",
			"BenchmarkPut/n=5/r=3/w=3/writes=with-context 500 16000000 ns/op 32000000 p99-ns",
		}, "not clearly higher"},
		"overlapping ranges":         {threeOrFiveRun(14.5), []string{"Use N=5 R=3 W=3.", "was not clearly higher"}, "Alternative"},
		"conflicts and lost keys":    {conflicts, []string{"errors siblings", "0 51 of 500", "7 reads found no value"}, "A p99 needs"},
		"writes cannot be read back": {unreadable, []string{"0 of 600 0 50", "too many requests failed"}, "Use "},
		"a short load":               {oneRead, []string{"put p50", "5.00 ms – – – 0", "A p99 needs"}, "BenchmarkPut"},
		"steps at a fixed rate":      {pacedSteps, []string{"writes 5.00 ms"}, "times the rate"},
		"faults in the CSV":          {classicRun(), []string{"fault1_writes_failed", ",600,0,0,0,0,0,600,0,0,0,0,0,0 "}, "missed the deadline"},
		"a deadline that is too short": {runOf(cellWith(2, 2, 800, 800, 0, withFault("kill", 0, 0, 0))),
			[]string{"Warning: With N=3 R=2 W=2, requests missed the deadline of 750 ms"}, "Use "},
		"an overload without errors": {overloaded, []string{"Warning: With N=3 R=2 W=2, the cluster did not keep up"}, "Errors with"},
		"rounds too short for a p99": {shortRounds, []string{"7.00 ms – 7.00 ms 14.0 ms"}, "14.0 ms 7.00 ms"},
		"errors in later rounds":     {laterErrors, []string{"The load had 3 errors"}, "Warning"},
		"few probes":                 {fewProbes, []string{"20 of 20", "Warning: A fault had only 20 probes", "up to 16% of the requests"}, "too few"},
		"a fault after the load":     {delayedFault, []string{"Warning: With N=3 R=2 W=2, a fault started only after the load"}, "are rough"},

		"settings for benchstat": {sized, []string{"workload: put clients: 6 rate: 0.5 keys: 2000 value-bytes: 100-4096 Benchmark"}, "nodes:"},
		"a distant node":         {distantNode, []string{"The slowest 10% took much longer: at least 80.0 ms for reads."}, "29.0 ms for"},
		"discovered members": {runWithoutStaleness(true, "http://a:1", "http://b:1"),
			[]string{"requests go straight to the owners", "--staleness --endpoint=http://a:1,http://b:1"}, "at least two"},
		"two targets": {runWithoutStaleness(false, "http://a:1", "http://b:1"), []string{"add --staleness."}, "ring-aware"},
		"one target":  {runWithoutStaleness(false, "http://a:1"), []string{"at least two nodes. Without --r or --w, also add"}, "--endpoint="},
		"the price on a busy machine": {busyMachine, []string{
			"tolerates 1 and kept serving only with fallback nodes", "instead of 3. The price in latency is unknown, because the machine was too busy.",
		}, "15.0 ms instead of"},
		"the price after errors": {failingThree, []string{"instead of 3. The price in latency is unknown, because N=3 R=2 W=2"}, "only with fallback"},
	} {
		var out strings.Builder
		if err := errors.Join(Table(&out, tc.run, false), CSV(&out, tc.run), Benchstat(&out, tc.run)); err != nil {
			t.Fatal(err)
		}

		text := strings.Join(strings.Fields(out.String()), " ")
		for _, want := range tc.says {
			if !strings.Contains(text, want) {
				t.Errorf("%s: the reports lack %q:\n%s", name, want, &out)
			}
		}
		if strings.Contains(text, tc.omits) {
			t.Errorf("%s: the reports have %q:\n%s", name, tc.omits, &out)
		}
	}
}

// A low --rate leaves few samples of stale reads, but scripts expect the same files from --png.
func TestChartsOfStaleReadsRemainWithFewSamples(t *testing.T) {
	run := classicRun()
	want := len(allCharts(run))
	for i := range run.Cells {
		run.Cells[i].StaleReads = new(result.NewStaleReads(0, 40))
	}

	charts := allCharts(run)
	var marked []string
	for _, c := range charts {
		if strings.HasSuffix(c.title, "(few samples)") {
			marked = append(marked, c.ID)
		}
	}
	if len(charts) != want || strings.Join(marked, " ") != "latency-staleness bars-fresh" {
		t.Errorf("%d of %d charts remain, and %q mention the few samples", len(charts), want, marked)
	}
}

func TestPageSaysThatARateSlowsTheWritersOfVersions(t *testing.T) {
	for _, rate := range []float64{0, 100} {
		run := sampleRun()
		run.Load.Rate = rate
		if notes := strings.Join(stalenessSection(run).Notes, " "); strings.Contains(notes, "--rate") != (rate > 0) {
			t.Errorf("the rate %v has the notes %s", rate, notes)
		}
	}
}

// A label hides only the lines that were drawn before it.
func TestNoLineCrossesALabelOfTheTradeOffChart(t *testing.T) {
	c, _ := tradeOffChart(sampleRun())
	shapes := c.layOut(tradeOffWidth).shapes

	firstLabel := slices.IndexFunc(shapes, func(s shape) bool { return s.halo })
	if firstLabel < 0 || slices.ContainsFunc(shapes[firstLabel:], func(s shape) bool { return s.width > 0 }) {
		t.Errorf("a line is drawn after the first label, which is shape %d", firstLabel)
	}
}
