package main

import (
	"math"
	"slices"
	"strings"
	"testing"
	"time"
)

func TestSpread(t *testing.T) {
	for _, c := range []struct {
		values []float64
		want   Spread
	}{{nil, Spread{}}, {[]float64{3}, Spread{3, 3, 3}}, {[]float64{3, 1}, Spread{2, 1, 3}}, {[]float64{9, 1, 4}, Spread{4, 1, 9}}, {[]float64{4, 3, 2, 1}, Spread{2.5, 1, 4}}} {
		if got := spreadOf(c.values); got != c.want {
			t.Errorf("%v: %v, want %v", c.values, got, c.want)
		}
	}
}

// Each system runs each trial once, and does not always follow the same other system.
func TestOrderVaries(t *testing.T) {
	p := plan{systems: allSystems(), trials: 10}
	indexes, before := map[string][]int{}, map[string][]*system{}
	steps := p.roundTrials(0)
	for i, s := range steps {
		if s.name == put {
			indexes[s.system.name] = append(indexes[s.system.name], s.index)
			before[s.system.name] = append(before[s.system.name], steps[max(i-1, 0)].system)
		}
	}
	for _, name := range systemNames(p.systems) {
		if !slices.Equal(indexes[name], []int{0, 1, 2, 3, 4, 5, 6, 7, 8, 9}) || len(systemNames(before[name])) < 2 {
			t.Errorf("%s has the trials %v, after %v", name, indexes[name], systemNames(before[name]))
		}
	}
}

// slowingMachineReport returns a report of three rounds during which the machine gets slower.
// Within each round, Cartwheel is three times as fast as etcd, which a ratio between different
// rounds would not show.
func slowingMachineReport() *Report {
	r := &Report{Command: "peers --rounds 3", Missing: []string{"redis: redis-server is not installed"}}
	add := func(round int, name, op, phase string, rate float64) {
		r.Samples = append(r.Samples, Sample{Round: round, System: name, Op: op, Phase: phase, Rate: rate, P99: 2e6 / rate, ServerCPU: 1e5 / rate, Errors: int64(round / 4)})
	}
	for i, speed := range []float64{1000, 500, 100} {
		add(i+1, cartwheelName, put, phaseMax, 3*speed)
		add(i+1, etcdName, put, phaseMax, speed)
		add(i+1, cartwheelName, put, phaseLarge, speed)
		add(i+1, cartwheelName, getQuorum, phaseMax, 10*speed)
	}
	// A round in which only Cartwheel was measured counts for its own figures, but not for the
	// ratios.
	add(4, cartwheelName, put, phaseMax, 1)
	p := plan{systems: allSystems(), rounds: 1, trials: 1, large: LargeSettings{Bytes: 1}}
	r.Rows = computeRows(r.Samples, p.emptyRows())
	return r
}

func TestRowsCompareWithinRounds(t *testing.T) {
	got := slowingMachineReport().Rows
	if len(got) != 4 || got[0].System != cartwheelName || got[0].Rounds != 4 || got[0].Rate != (Spread{900, 1, 3000}) || len(got[0].Comparisons) != 1 {
		t.Fatalf("%+v", got)
	}
	a := got[0].Comparisons[0]
	for _, c := range []struct {
		got  Spread
		want float64
	}{{a.Rate, 3}, {a.P99, 1.0 / 3}, {a.ServerCPU, 1.0 / 3}} {
		if math.Abs(c.got.Min-c.want) > 1e-3 || math.Abs(c.got.Max-c.want) > 1e-3 {
			t.Errorf("%v, want %v in every round", c.got, c.want)
		}
	}
}

func TestRowsCompareWithinTrials(t *testing.T) {
	p := plan{systems: allSystems(), rounds: 1, trials: 2}
	got := computeRows([]Sample{
		{System: cartwheelName, Op: put, Phase: phaseMax, Trial: 1, Rate: 6}, {System: etcdName, Op: put, Phase: phaseMax, Trial: 1, Rate: 2},
		{System: cartwheelName, Op: put, Phase: phaseMax, Trial: 2, Rate: 3}, {System: etcdName, Op: put, Phase: phaseMax, Trial: 2, Rate: 1},
	}, p.emptyRows())
	if len(got) != 2 || got[0].Rounds != 1 || got[0].Comparisons[0].Rate != (Spread{3, 3, 3}) {
		t.Errorf("%+v", got)
	}
}

func TestRatioAgreesWithPrintedFigures(t *testing.T) {
	for _, c := range []struct {
		cell, base string
		trials     Spread
		want       string
	}{
		{"900 (300-1200)", "500 (100-1000)", Spread{2.5, 1.2, 3}, "1.80 (1.20-3.00)"},
		{"0.3", "0.2", Spread{}, "1.50"}, {"failed", "2.0", Spread{}, "-"}, {"2.0", "-", Spread{}, "-"}, {"2.0", "0.0", Spread{}, "-"},
	} {
		if got := formatRatio(c.cell, c.base, c.trials); got != c.want {
			t.Errorf("%+v: %s", c, got)
		}
	}
}

func TestSelectedTrialsLastTenSeconds(t *testing.T) {
	o, err := parseFlags([]string{"--ops", "get-quorum"}, t.Output())
	if err != nil {
		t.Fatal(err)
	}
	o.systems = allSystems()
	for _, v := range o.sessions() {
		if len(v.trials) == 0 || slices.ContainsFunc(v.trials, func(s trial) bool { return s.name != getQuorum || s.duration < 10*time.Second }) {
			t.Errorf("%s has the trials %+v", v.name, v.trials)
		}
	}
}

func TestTable(t *testing.T) {
	table := string(slowingMachineReport().renderMarkdown())
	for _, want := range []string{"- made by: peers --rounds 3", "| operation ", "| PUT W=2   | cartwheel-go | 900 (1-3000) ", "x etcd-shared: rate", "| 500 (100-1000) ", " 1.80 ", "Large values",
		"fsynced by 2 of 3 replicas", "cartwheel-go, PUT W=2, max: 1 errors", "- redis: redis-server is not installed"} {
		if !strings.Contains(table, want) {
			t.Errorf("no %q in\n%s", want, table)
		}
	}
	if strings.Contains(table, "x baseline") {
		t.Error("compared with a system that was not measured")
	}
	width := 0
	for line := range strings.Lines(table) {
		if !strings.HasPrefix(line, "|") {
			width = 0
		} else if n := len([]rune(line)); width > 0 && n != width {
			t.Errorf("a row of %d characters below one of %d: %s", n, width, line)
		} else {
			width = n
		}
	}
}
