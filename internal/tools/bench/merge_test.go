package bench

import (
	"encoding/json"
	"reflect"
	"testing"

	"cartwheel/internal/tools/bench/result"
)

// factors has one number for each way in which the figures of several rounds are merged.
type factors struct {
	sum                                  int64
	median, lowest, highest, first, last float64
}

// cell returns a result in which each figure is a number of its own, times the factor that applies
// to that figure. A merge that confuses two figures, or two ways to merge, gives another result.
func (f factors) cell(base int64) result.Cell {
	return result.Cell{
		Seconds:      float64(base * f.sum),
		Ops:          []result.Op{f.op("all", base+100), f.op("get", base+200)},
		BeforeFaults: []result.Op{f.op("all", base+300), f.op("put", base+400)},
		Timeline:     []result.Point{{P50: f.first}},
		Nodes:        []result.Usage{f.usage("n1", base+10), f.usage("n2", base+20)},
		Generator:    f.usage("generator", base+30),
		Events:       []result.Event{f.event(base + 500), f.event(base + 600)},
		StaleReads:   new(f.staleReads(base + 40)),
		MachineLoad:  &result.MachineLoad{Others: f.highest / 100, Idle: 0.5 / f.highest},
	}
}

func (f factors) op(kind string, base int64) result.Op {
	return result.Op{
		Kind:     kind,
		Count:    base * f.sum,
		NotFound: (base + 1) * f.sum,
		Siblings: (base + 2) * f.sum,
		Errors:   map[string]int64{"503": (base + 3) * f.sum, "timeout": (base + 4) * f.sum},
		Rate:     float64(base+5) * f.median,
		Latency: result.Latency{
			Min:   float64(base+6) * f.lowest,
			P50:   float64(base+7) * f.median,
			Mean:  float64(base+8) * f.median,
			P90:   float64(base+9) * f.median,
			P99:   float64(base+10) * f.median,
			P999:  float64(base+11) * f.median,
			Max:   float64(base+12) * f.highest,
			Curve: []result.Quantile{{Q: 0.5, Micros: float64(base) * f.first}},
		},
	}
}

func (f factors) usage(name string, base int64) result.Usage {
	return result.Usage{Name: name, CPUSeconds: float64(base * f.sum), RSSBytes: (base + 1) * int64(f.last)}
}

func (f factors) event(base int64) result.Event {
	return result.Event{Begin: f.first, End: 2 * f.first, Availability: &result.Availability{
		Deadline:   float64(base),
		Reads:      f.attempts(base + 10),
		Writes:     f.attempts(base + 20),
		ReadBacks:  f.attempts(base + 30),
		StaleReads: f.staleReads(base + 40),
	}}
}

func (f factors) attempts(base int64) result.Attempts {
	return result.Attempts{
		Sent:      base * f.sum,
		Succeeded: (base + 1) * f.sum,
		Unsent:    (base + 2) * f.sum,
		Errors:    map[string]int64{"503": (base + 3) * f.sum},
	}
}

func (f factors) staleReads(base int64) result.StaleReads {
	stale := result.NewStaleReads(base*f.sum, (base+9)*f.sum)
	stale.DivideByZone(2*f.sum, 5*f.sum)
	return stale
}

// scaledRounds returns one round for each number, by which all figures of that round are multiplied.
func scaledRounds(base int64, numbers []float64) (rounds []result.Cell) {
	for _, n := range numbers {
		rounds = append(rounds, factors{int64(n), n, n, n, n, n}.cell(base))
	}
	return rounds
}

// checkFigures compares two results, and prints them as JSON because they contain pointers.
func checkFigures(t *testing.T, name string, got, want any) {
	t.Helper()
	if reflect.DeepEqual(got, want) {
		return
	}

	text, err := json.Marshal(map[string]any{"got": got, "want": want})
	if err != nil {
		t.Fatal(err)
	}
	t.Errorf("%s: %s", name, text)
}

func TestEachFigureIsMergedByItsOwnRule(t *testing.T) {
	const withContext, withoutContext = 1, 1001
	for name, tc := range map[string]struct {
		rounds []float64
		want   factors
	}{
		"five rounds": {[]float64{3, 5, 20, 1, 8}, factors{sum: 37, median: 5, lowest: 1, highest: 20, first: 3, last: 8}},
		"four rounds": {[]float64{3, 20, 1, 8}, factors{sum: 32, median: 5.5, lowest: 1, highest: 20, first: 3, last: 8}},
	} {
		rounds := scaledRounds(withContext, tc.rounds)
		for i, round := range scaledRounds(withoutContext, tc.rounds) {
			rounds[i].WithoutContext = &round
		}

		want := tc.want.cell(withContext)
		want.Rounds = scaledRounds(withContext, tc.rounds)
		want.WithoutContext = new(tc.want.cell(withoutContext))
		want.WithoutContext.Rounds = scaledRounds(withoutContext, tc.rounds)
		checkFigures(t, name, mergeRounds(rounds), want)
	}
}

func TestMergeOfRoundsThatLackFigures(t *testing.T) {
	rounds := scaledRounds(1, []float64{1, 2, 3})
	rounds[0].MachineLoad = nil
	rounds[2].MachineLoad = nil
	rounds[1].Nodes[0].CPUSeconds = 0
	rounds[2].Nodes[1].CPUSeconds = 0
	rounds[1].StaleReads = nil
	rounds[1].Ops[1].Latency = result.Latency{}
	rounds[2].Ops = rounds[2].Ops[:1]

	merged := mergeRounds(rounds)
	checkFigures(t, "the only known machine load", merged.MachineLoad, rounds[1].MachineLoad)
	checkFigures(t, "the CPU time of n1", merged.Nodes[0].CPUSeconds, 0.0)
	checkFigures(t, "the CPU time of n2", merged.Nodes[1].CPUSeconds, 0.0)
	checkFigures(t, "stale reads", merged.StaleReads, (*result.StaleReads)(nil))
	checkFigures(t, "the only known latency", merged.Ops[1].Latency, rounds[0].Ops[1].Latency)
	checkFigures(t, "the median of two rates and 0", merged.Ops[1].Rate, rounds[0].Ops[1].Rate)
}
