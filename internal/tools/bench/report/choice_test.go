package report

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"cartwheel/internal/testkit/longtest"
	"cartwheel/internal/tools/bench/result"
)

func withMachineLoad(others, idle float64) func(*result.Cell) {
	return func(c *result.Cell) { c.MachineLoad = &result.MachineLoad{Others: others, Idle: idle} }
}

// withTimeouts turns the unsuccessful requests of the latest fault into late ones.
func withTimeouts(c *result.Cell) {
	probes := c.Events[len(c.Events)-1].Availability
	for _, a := range []*result.Attempts{&probes.Reads, &probes.Writes} {
		a.Errors = map[string]int64{"timeout": a.Sent - a.Succeeded}
	}
}

// classicWith returns the classic run, in which R=2 W=2 has the given changes instead of its fault.
func classicWith(changes ...func(*result.Cell)) *result.Run {
	run := classicRun()
	run.Cells[1] = cellWith(2, 2, 20, 22, 0, changes...)
	return run
}

func TestChoice(t *testing.T) {
	const majority, one = "N=3 R=2 W=2", "N=3 R=1 W=1"
	busy := withMachineLoad(0.87, 0)
	survives := withFault("kill", 600, 600, 0)
	losesWrites := withFault("kill", 600, 114, 0)
	fewProbes := func(c *result.Cell) { c.Events[0].Availability.Writes = result.Attempts{Sent: 9, Succeeded: 9} }
	plainPutsFail := func(c *result.Cell) {
		c.WithoutContext = new(cellWith(2, 2, 20, 42, 0))
		c.WithoutContext.Ops[0].Errors = map[string]int64{"503": 50}
	}
	strictIsFaster := func(changes ...func(*result.Cell)) *result.Run {
		return runOf(cellWith(2, 2, 9, 9, 0, changes...), cellWith(2, 2, 2, 2, 0, withStrictQuorums))
	}

	for name, tc := range map[string]struct {
		run   *result.Run
		names []string // the recommendation, and then the alternatives
		says  string
	}{
		"a quiet machine":                   {classicRun(), []string{majority, one}, "kept serving reads and writes during the kill of n3"},
		"the nodes saturate the cores":      {classicWith(survives, withMachineLoad(0.04, 0)), []string{majority, one}, "21 times as fast"},
		"other programs leave idle cores":   {classicWith(survives, withMachineLoad(0.6, 0.3)), []string{majority, one}, "21 times as fast"},
		"busy, but speed does not decide":   {classicWith(survives, busy), []string{majority}, "87% of the CPU time, so this machine was too busy"},
		"busy, and speed would decide":      {strictIsFaster(busy), nil, "because the machine was too busy"},
		"busy, with late writes":            {classicWith(losesWrites, withTimeouts, busy), nil, "because the machine was too busy"},
		"busy, with failed writes":          {classicWith(losesWrites, busy), nil, "because the machine was too busy"},
		"late writes":                       {classicWith(losesWrites, withTimeouts), nil, "to use, because too many requests were late"},
		"late writes on a quiet machine":    {classicWith(losesWrites, withTimeouts, withMachineLoad(0, 0.5)), nil, "recommends no configuration"},
		"failed writes":                     {classicWith(losesWrites), nil, "because too many requests failed"},
		"only writes without context fail":  {classicWith(survives, plainPutsFail), nil, "because too many requests failed"},
		"too few probes":                    {classicWith(survives, fewProbes), nil, "because too few requests finished"},
		"1% may fail":                       {classicWith(withFault("kill", 594, 600, 0)), []string{majority, one}, "kept serving"},
		"more than 1% may not":              {classicWith(withFault("kill", 593, 600, 0)), nil, "failed during the kill"},
		"speed decides among equals":        {strictIsFaster(), []string{majority + " strict"}, "No equally safe configuration"},
		"the slower kind of write decides":  {bothWritesRun(), []string{"N=3 R=1 W=3"}, "(91.0 ms without a context)"},
		"noise does not decide":             {runOf(cellWith(3, 1, 2, 2, 0), cellWith(1, 3, 2.2, 2.2, 0)), []string{"N=3 R=1 W=3"}, "every replica"},
		"one configuration":                 {runOf(cellWith(1, 1, 1, 1, 0)), nil, "measured only one"},
		"local quorums survive a partition": {zonesRun(), []string{"local"}, "both sides of a network partition"},
		"without faults, a spare replica comes first": {runOf(cellWith(1, 1, 1, 1, 9), cellWith(1, 2, 1, 2, 9), cellWith(1, 3, 1, 9, 0),
			cellWith(2, 2, 9, 9, 0)), []string{majority, "N=3 R=1 W=3", one}, "wait for every replica"},
		"only weak quorums survive": {runOf(classicRun().Cells[0], classicRun().Cells[2]), nil, "--r quorum --w quorum"},
		"nothing survives":          {runOf(classicRun().Cells[2:]...), nil, "None of these configurations can survive"},
	} {
		c := Conclude(tc.run)
		if got := recommendedNames(c.Recommendation); !slices.Equal(got, tc.names) {
			t.Errorf("%s: got %q, want %q", name, got, tc.names)
		}
		if text := fmt.Sprint(c.Recommendation, c.Recommendation.BestMeasured, c.Findings); !strings.Contains(text, tc.says) {
			t.Errorf("%s: the conclusion lacks %q: %s", name, tc.says, text)
		}
		if (c.Recommendation.Command == "") != (tc.names == nil) {
			t.Errorf("%s: the command is %q", name, c.Recommendation.Command)
		}
	}
}

func recommendedNames(r *result.Recommendation) (names []string) {
	if r.Name != "" {
		names = append(names, r.Name)
	}
	for _, a := range r.Alternatives {
		names = append(names, a.Name)
	}
	if r.BestMeasured != nil {
		names = append(names, r.BestMeasured.Name)
	}
	return names
}

// bestMeasured returns the name of the measured configuration that the advice ranks first, or "".
func bestMeasured(r *result.Recommendation) string {
	if r.BestMeasured != nil {
		return r.BestMeasured.Name
	}
	return r.Name
}

// highlightedLabels returns the bold labels in the chart next to the conclusion.
func highlightedLabels(run *result.Run) (labels []string) {
	d := &drawing{width: tradeOffWidth}
	if c, ok := tradeOffChart(run); ok {
		c.draw(d, 0)
	}
	for _, s := range d.shapes {
		if s.bold {
			labels = append(labels, s.text)
		}
	}
	return labels
}

// randomCell returns a configuration with random measurements during faults of one node, and whether the configuration
// survives. The measurements ignore the quorums, so they can also flatter a configuration that cannot work.
func randomCell(rng *rand.Rand, r, w, members int, strict bool, faults []string) (c result.Cell, survives bool) {
	c = cellWith(r, w, 1+99*rng.Float64(), 1+99*rng.Float64(), rng.Int64N(2)*rng.Int64N(1000))
	if strict {
		withStrictQuorums(&c)
	}
	if rng.IntN(20) == 0 {
		withMachineLoad(rng.Float64(), 0)(&c)
	}

	survives = true
	for _, kind := range faults {
		succeeded := [2]int64{600, 600}
		if rng.IntN(4) == 0 {
			succeeded[rng.IntN(2)] = rng.Int64N(594)
			survives = false
		}
		withFault(kind, succeeded[0], succeeded[1], 0)(&c)
		if rng.IntN(2) == 0 {
			withTimeouts(&c)
		}

		hasFallback := members > 3 && !strict
		reachable := 2
		switch {
		case kind == "cut" && strict && members > 3:
			reachable = 0
		case kind == "cut":
			reachable = 1
		case hasFallback:
			reachable = 3
		}
		survives = survives && max(r, w) <= reachable
	}
	return c, survives
}

func TestOnlySurvivorsAreRecommendedOrHighlighted(t *testing.T) {
	rng := rand.New(rand.NewPCG(longtest.Seed(t), 0))
	highlights := 0
	for i := range 2400 {
		run := runOf()
		run.Cluster.Members = 3 + rng.IntN(3)
		faults := [][]string{{"kill"}, {"pause"}, {"cut"}, {"kill", "pause"}, {"kill", "cut"}}[rng.IntN(5)]
		survivors := map[string]bool{}
		for _, k := range rng.Perm(18)[:2+rng.IntN(10)] {
			c, survives := randomCell(rng, 1+k%3, 1+k/3%3, run.Cluster.Members, k >= 9, faults)
			run.Cells = append(run.Cells, c)
			survivors[c.Name] = survives
		}

		r := Conclude(run).Recommendation
		names := recommendedNames(r)
		if len(names) > 3 || slices.ContainsFunc(names, func(name string) bool { return !survivors[name] }) {
			t.Fatalf("run %d recommends %q, and the survivors of %q are %v", i, names, faults, survivors)
		}
		for _, label := range highlightedLabels(run) {
			highlights++
			if !strings.HasPrefix("N=3 "+label, r.Name+":") {
				t.Fatalf("run %d highlights %q, but recommends %q", i, label, r.Name)
			}
		}
	}
	if highlights < 500 {
		t.Errorf("only %d runs highlight a configuration", highlights)
	}
}

// However a busy machine distorts the README's benchmark, the answer is R=2 W=2 or none.
func TestDistortedRunNeverRecommendsOtherQuorums(t *testing.T) {
	rng := rand.New(rand.NewPCG(longtest.Seed(t), 0))
	for i := range 1000 {
		run := classicRun()
		want := ""
		for j, c := range run.Cells {
			distorted, survives := randomCell(rng, c.EffectiveR, c.EffectiveW, 3, false, []string{"kill"})
			run.Cells[j] = distorted
			if survives && c.Name == "N=3 R=2 W=2" {
				want = c.Name
			}
		}
		if got := Conclude(run).Recommendation; got.Name != want {
			t.Fatalf("run %d: got %+v, want %q", i, got, want)
		}
	}
}

func TestReportsSeparateLateFromFailed(t *testing.T) {
	run := classicWith(withFault("kill", 600, 114, 0), withMachineLoad(0.9, 0))
	run.Cells[1].Events[0].Availability.Writes.Errors = map[string]int64{"timeout": 483, "503": 2, "connection": 1}

	var out strings.Builder
	if err := Table(&out, run, false); err != nil {
		t.Fatal(err)
	}
	for text, wanted := range map[string][]string{
		strings.Join(strings.Fields(out.String()), " "): {"late failed", "19% 0 of 114 483 3", "Conclusion This run cannot judge"},
		renderPage(t, run): {"21.0 ms, late during the kill", "30.5 ms, fails during the kill", `"recommendation">This run cannot judge`},
	} {
		for _, want := range append(wanted, "Warning: Other programs used up to 90%", "were late during the kill of n3") {
			if !strings.Contains(text, want) {
				t.Errorf("the report %.30q lacks %q", text, want)
			}
		}
	}
}
