package report

import (
	"encoding/csv"
	"encoding/json"
	"errors"
	"io"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"cartwheel/internal/testkit/longtest"
	"cartwheel/internal/tools/bench/result"
	"cartwheel/internal/tools/bench/workload"
)

// truth is what the generator of a random run knows about one configuration.
type truth struct {
	n, r, w  int
	possible bool // it is no needless single copy, and the faults leave it a quorum
	served   bool
	stale    bool
	means    []float64 // of the rounds with the slower kind of write, ascending
}

// safety orders the configurations by the first step of the manual's rules.
func (c truth) safety() int {
	rank := c.n - max(c.r, c.w)
	if rank > 0 && c.w > 1 {
		rank += 10
	}
	if c.r+c.w > c.n {
		rank += 100
	}
	return rank
}

func (c truth) isFasterThan(other truth) bool {
	if len(c.means) == 1 {
		return c.means[0]*1.2 < other.means[0]
	}
	return slices.Max(c.means) < slices.Min(other.means)
}

// randomRun generates the results of a run on five nodes.
type randomRun struct {
	*rand.Rand
	run                *result.Run
	truths             map[string]truth
	faults             []result.Event
	rounds             int
	strict, bothWrites bool
}

func newRandomRun(t *testing.T, rng *rand.Rand) *randomRun {
	names := workload.Names()
	mix, err := workload.Parse(names[rng.IntN(len(names))])
	if err != nil {
		t.Fatal(err)
	}

	g := &randomRun{Rand: rng, run: runOf(), truths: map[string]truth{}, rounds: 1 + 2*rng.IntN(2), strict: rng.IntN(3) == 0}
	g.bothWrites = mix.Has(workload.Put)
	g.run.Cluster.Members = 5
	g.run.Load = result.Load{Workload: mix.String(), Mix: mix.Mix(), DataType: mix.DataType(), Rate: float64(30 * g.IntN(2))}

	one, two := []string{"n5"}, []string{"n4", "n5"}
	faults := []result.Event{
		{Name: "kill", Nodes: one}, {Name: "kill", Nodes: two}, {Name: "pause", Nodes: one}, {Name: "cut", Nodes: one}, {Name: "partition", Nodes: two},
	}
	for range g.IntN(3) {
		g.faults = append(g.faults, faults[g.IntN(len(faults))])
	}

	ns, rs, ws := g.someNumbers(5), g.someNumbers(4), g.someNumbers(4)
	for _, n := range ns {
		for _, r := range rs {
			for _, w := range ws {
				if max(r, w) <= n {
					g.addCell(truth{n: n, r: r, w: w, possible: n > 1 || len(ns) == 1, served: true})
				}
			}
		}
	}
	return g
}

// someNumbers returns one to three different numbers from 1 to highest.
func (g *randomRun) someNumbers(highest int) []int {
	numbers := g.Perm(highest)[:1+g.IntN(3)]
	for i := range numbers {
		numbers[i]++
	}
	return numbers
}

// load returns a load whose rounds have the given mean latencies, divided by speedup.
func (g *randomRun) load(c truth, speedup float64) result.Cell {
	var rounds []result.Cell
	for _, mean := range c.means {
		mean /= speedup
		op := result.Op{Kind: kindAll, Count: 200, Rate: 1e6 / mean, Latency: result.Latency{Mean: mean, P50: mean, P99: 2 * mean}}
		if !c.served {
			op = []result.Op{{Count: 9, Errors: map[string]int64{"503": 9}}, {Errors: map[string]int64{"unsent": 9}}, {}}[g.IntN(3)]
		}

		round := cellWith(c.r, c.w, 0, 0, 0, withN(c.n))
		round.Ops, round.StaleReads = nil, nil
		for _, op.Kind = range append([]string{kindAll}, slices.Sorted(maps.Keys(g.run.Load.Mix))...) {
			round.Ops = append(round.Ops, op)
		}
		rounds = append(rounds, round)
	}

	median := rounds[len(rounds)/2]
	if len(rounds) > 1 {
		median.Rounds = rounds
	}
	return median
}

func (g *randomRun) addCell(c truth) {
	c.served = g.IntN(10) > 0
	base := 1000 + 3000*g.Float64()
	for range g.rounds {
		c.means = append(c.means, base*(1+g.Float64()))
	}
	slices.Sort(c.means)

	cell := g.load(c, 1)
	if g.bothWrites {
		slower := cell
		cell = g.load(c, 1+g.Float64())
		cell.WithoutContext = &slower
	}
	if g.strict {
		withStrictQuorums(&cell)
	}

	cell.Timeline = sampleTimeline(3, cell.Ops[0].Rate, cell.Ops[0].Latency, nil)
	cell.StaleReads = new(result.NewStaleReads(0, g.Int64N(400)))
	c.stale = !cell.Overlap && g.IntN(3) == 0
	if c.stale {
		cell.StaleReads = new(result.NewStaleReads(1+g.Int64N(200), 200))
		cell.Staleness = sampleStaleness(c.n, c.r, c.w)
	}

	for i, e := range g.faults {
		reads := int64(600)
		if g.IntN(10) == 0 {
			reads = g.Int64N(594)
			c.served = false
		}
		withFault(e.Name, reads, 600, 0)(&cell)
		cell.Events[i].Nodes = e.Nodes
		c.possible = c.possible && g.leavesQuorums(e, c)
	}

	g.run.Cells = append(g.run.Cells, cell)
	g.truths[cell.Name] = c
}

func (g *randomRun) leavesQuorums(e result.Event, c truth) bool {
	stopsNodes := e.Name == "kill" || e.Name == "pause"
	reachable := len(e.Nodes)
	if stopsNodes {
		reachable = 5 - len(e.Nodes)
	}

	owners := c.n - (5 - reachable)
	if g.strict {
		return max(c.r, c.w) <= owners
	}
	return max(c.r, c.w) <= reachable && (owners > 0 || !stopsNodes)
}

// allowedChoices applies the rules of docs/measure/benchmark.md, up to the tie between equals.
func (g *randomRun) allowedChoices() map[string]truth {
	left := maps.Clone(g.truths)
	dropIfBeaten := func(beats func(a, b truth) bool) {
		all := slices.Collect(maps.Values(left))
		maps.DeleteFunc(left, func(_ string, b truth) bool {
			return slices.ContainsFunc(all, func(a truth) bool { return beats(a, b) })
		})
	}

	maps.DeleteFunc(left, func(_ string, c truth) bool { return len(g.truths) == 1 })
	dropIfBeaten(func(a, b truth) bool { return a.n > 1 && b.n == 1 })
	dropIfBeaten(func(a, b truth) bool { return a.safety() > b.safety() })
	maps.DeleteFunc(left, func(_ string, c truth) bool { return !c.possible || !c.served })
	dropIfBeaten(func(a, b truth) bool { return !a.stale && b.stale })
	dropIfBeaten(truth.isFasterThan)
	dropIfBeaten(func(a, b truth) bool { return max(a.r-a.w, a.w-a.r) < max(b.r-b.w, b.w-b.r) })
	return left
}

func TestRandomRunsFollowTheManual(t *testing.T) {
	rng := rand.New(rand.NewPCG(longtest.Seed(t), 0))
	recommendations := 0
	for i := range 1000 {
		g := newRandomRun(t, rng)
		if len(g.run.Cells) == 0 {
			continue
		}

		got, allowed := Conclude(g.run).Recommendation, g.allowedChoices()
		if bestMeasured(got) == "" && len(allowed) == 0 {
			continue
		}
		best, isAllowed := allowed[bestMeasured(got)]
		if !isAllowed {
			t.Fatalf("run %d recommends %q, but the rules allow %+v of %+v", i, got.Name, allowed, g.truths)
		}

		isWeak := best.safety() < truth{n: 3, r: 2, w: 2}.safety()
		keepsDefault := got.Name == "" && strings.HasPrefix(got.Summary, "Keep the default, N=3 R=2 W=2.")
		if isWeak != (got.BestMeasured != nil) || isWeak != keepsDefault {
			t.Fatalf("run %d recommends %q, and its best configuration is %+v", i, got.Name, best)
		}

		recommendations++
		for _, a := range got.Alternatives {
			if c := g.truths[a.Name]; !c.possible || !c.served || !c.isFasterThan(best) {
				t.Fatalf("run %d offers %+v as an alternative to %+v", i, c, best)
			}
		}
	}
	if recommendations < 200 {
		t.Errorf("only %d runs have a recommendation", recommendations)
	}
}

func TestRandomRunsRenderInEveryFormat(t *testing.T) {
	longtest.Heavy(t)
	rng := rand.New(rand.NewPCG(longtest.Seed(t), 0))
	for i := range longtest.Sample(6, 30) {
		run := newRandomRun(t, rng).run
		run.Conclusion = Conclude(run)

		var text, rows strings.Builder
		if err := errors.Join(Table(&text, run, true), Benchstat(&text, run), CSV(&rows, run), json.NewEncoder(io.Discard).Encode(run)); err != nil {
			t.Fatalf("run %d: %v", i, err)
		}
		if _, err := csv.NewReader(strings.NewReader(rows.String())).ReadAll(); err != nil {
			t.Errorf("run %d: %v", i, err)
		}

		page := renderPage(t, run)
		if problems := markupProblems(page); len(problems) > 0 {
			t.Errorf("run %d: %q", i, problems)
		}
		all := text.String() + rows.String() + page
		for _, bad := range []string{"NaN", "Inf", "%!", "…"} {
			if at := strings.Index(all, bad); at >= 0 {
				t.Errorf("run %d has %q after %q", i, bad, all[max(at-80, 0):at])
			}
		}

		// The page has laid out every chart. Rasterizing is slow, so one chart stands for the run.
		if charts := allCharts(run); len(charts) > 0 {
			if _, err := charts[rng.IntN(len(charts))].layOut(chartWidth).toPNG(); err != nil {
				t.Errorf("run %d: %v", i, err)
			}
		}
	}
}
