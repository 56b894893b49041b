package report

import (
	"encoding/json"
	"io"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"cartwheel/internal/testkit/longtest"
	"cartwheel/internal/tools/bench/result"
)

// withMajority says that the majority side served all requests during the latest fault.
func withMajority(c *result.Cell) {
	all := result.Attempts{Sent: 400, Succeeded: 400}
	c.Events[len(c.Events)-1].Availability.Majority = &result.Availability{Reads: all, Writes: all}
}

// forRandomRuns checks a law on random runs. The check reports whether the law applied to its run.
func forRandomRuns(t *testing.T, check func(g *randomRun) (applied bool)) {
	rng := rand.New(rand.NewPCG(longtest.Seed(t), 0))
	applied := 0
	for range 1000 {
		if g := newRandomRun(t, rng); len(g.run.Cells) > 1 && check(g) {
			applied++
		}
	}
	if applied < 50 {
		t.Errorf("the law applied to only %d runs", applied)
	}
}

// addFault stops or cuts off one or two nodes, with random effects on each configuration.
func (g *randomRun) addFault() {
	kind := []string{"kill", "pause", "cut", "partition", "down"}[g.IntN(5)]
	nodes := []string{"n4", "n5"}[g.IntN(2):]
	if kind == "down" {
		g.run.Cluster.Down = nodes
		return
	}

	for _, c := range cellsOf(g.run) {
		reads := []int64{600, 600, 600, 400}[g.IntN(4)]
		stale := []int64{0, 0, 0, 90}[g.IntN(4)]
		withFault(kind, reads, 600, stale)(c)

		e := &c.Events[len(c.Events)-1]
		e.Nodes = nodes
		if isPartition(*e) && g.IntN(5) > 0 {
			withMajority(c)
		}
	}
}

func TestAddingAFaultNeverMakesTheAdviceLessSafe(t *testing.T) {
	forRandomRuns(t, func(g *randomRun) bool {
		before := bestMeasured(Conclude(g.run).Recommendation)
		g.addFault()
		after := bestMeasured(Conclude(g.run).Recommendation)
		if before == "" || after == "" {
			return false
		}

		if g.truths[after].safety() < g.truths[before].safety() {
			t.Fatalf("a fault changed the advice from %s to %s", before, after)
		}
		return true
	})
}

func TestAdviceHasOverlappingQuorumsIfTheRunHasAny(t *testing.T) {
	forRandomRuns(t, func(g *randomRun) bool {
		g.addFault()
		hasZones := g.IntN(2) == 0
		if hasZones {
			g.run.Cluster.Zones = map[string]int{"a": 3, "b": 2}
		}

		var overlapping []string
		for _, c := range cellsOf(g.run) {
			c.OverlapInZone = hasZones && !c.Overlap && g.IntN(3) == 0
			if c.Levels.N > 1 && (c.Overlap || c.OverlapInZone) {
				overlapping = append(overlapping, c.Name)
			}
		}

		got := bestMeasured(Conclude(g.run).Recommendation)
		applies := got != "" && len(overlapping) > 0
		if applies && !slices.Contains(overlapping, got) {
			t.Fatalf("the advice is %s, although the run has %q", got, overlapping)
		}
		return applies
	})
}

func TestUnfinishedRunRecommendsNothing(t *testing.T) {
	forRandomRuns(t, func(g *randomRun) bool {
		hadAdvice := Conclude(g.run).Recommendation.Command != ""
		g.run.Unfinished = "it was interrupted"

		r := Conclude(g.run).Recommendation
		hasAdvice := r.Name != "" || r.Command != "" || len(allAlternatives(r)) > 0 || choose(g.run).best != nil
		if hasAdvice || !strings.Contains(r.Summary, "unfinished") {
			t.Fatalf("an unfinished run has the advice %+v, or highlights a configuration", r)
		}
		return hadAdvice
	})
}

func TestEveryFormatSaysWhetherTheRunIsUnfinished(t *testing.T) {
	formats := map[string]func(io.Writer, *result.Run) error{
		"HTML": HTML, "CSV": CSV, "benchstat": Benchstat,
		"text": func(w io.Writer, run *result.Run) error { return Table(w, run, false) },
		"JSON": func(w io.Writer, run *result.Run) error { return json.NewEncoder(w).Encode(run) },
		"PNG": func(w io.Writer, run *result.Run) error {
			_, err := io.WriteString(w, allCharts(run)[0].title)
			return err
		},
	}
	steps := classicRun()
	steps.Cells[0].Consistency = "eventual"

	for name, write := range formats {
		for _, run := range []*result.Run{classicRun(), steps} {
			for _, run.Unfinished = range []string{"", "it was interrupted"} {
				var out strings.Builder
				err := write(&out, run)
				if says := strings.Contains(out.String(), "unfinished"); err != nil || says != (run.Unfinished != "") {
					t.Errorf("%s with the reason %q: says that it is unfinished: %t, %v", name, run.Unfinished, says, err)
				}
			}
		}
	}
}
