package report

import (
	"fmt"
	"math"
	"slices"

	"cartwheel/internal/tools/bench/result"
)

// convincingRounds is the number of rounds with which two equal configurations have disjoint ranges by
// chance in less than 1% of the runs.
const convincingRounds = 5

// roundsOf returns the rounds of a load. A load that ran once is its own only round.
func roundsOf(c *result.Cell) []result.Cell {
	if len(c.Rounds) == 0 {
		return []result.Cell{*c}
	}
	return c.Rounds
}

// rangeOf returns the lowest and the highest value of a figure in the rounds of a load. Both are NaN if
// a round lacks the figure.
func rangeOf(c *result.Cell, figure func(*result.Cell) float64) (lowest, highest float64) {
	lowest, highest = math.Inf(1), math.Inf(-1)
	for _, round := range roundsOf(c) {
		lowest = min(lowest, figure(&round))
		highest = max(highest, figure(&round))
	}
	return lowest, highest
}

// isAlwaysLower reports whether a figure was lower in every round of a than in any round of b.
func isAlwaysLower(a, b *result.Cell, figure func(*result.Cell) float64) bool {
	_, highestOfA := rangeOf(a, figure)
	lowestOfB, _ := rangeOf(b, figure)
	return highestOfA < lowestOfB
}

func totalRate(c *result.Cell) float64 { return faultFreeOp(c, kindAll).Rate }

func hasRounds(run *result.Run) bool { return len(run.Cells) > 0 && len(run.Cells[0].Rounds) > 0 }

// namedLoad is the load of a configuration with one kind of write.
type namedLoad struct {
	writes string // result.WithContext or result.WithoutContext
	*result.Cell
}

// loadsOf returns the one or two loads of a configuration.
func loadsOf(run *result.Run, c *result.Cell) []namedLoad {
	switch {
	case run.Load.Writes == result.WithoutContext:
		return []namedLoad{{result.WithoutContext, c}}
	case c.WithoutContext == nil:
		return []namedLoad{{result.WithContext, c}}
	}
	return []namedLoad{{result.WithContext, c}, {result.WithoutContext, c.WithoutContext}}
}

// roundsTable returns the medians and ranges of each load. It has no rows if there was only one round.
func roundsTable(run *result.Run) table {
	t := table{
		Caption:     "Medians and ranges of the rounds",
		Header:      []string{"configuration", "writes", "rounds", "ops/s", "range", "mean latency", "range"},
		LeftColumns: 2,
	}
	if !hasRounds(run) {
		return t
	}

	for _, c := range cellsOf(run) {
		for _, l := range loadsOf(run, c) {
			lowestRate, highestRate := rangeOf(l.Cell, totalRate)
			lowestMean, highestMean := rangeOf(l.Cell, meanLatency)
			t.Rows = append(t.Rows, []string{
				cellName(c), l.writes, formatCount(len(roundsOf(l.Cell))),
				formatRate(totalRate(l.Cell)), formatRate(lowestRate) + " to " + formatRate(highestRate),
				formatMicros(meanLatency(l.Cell)), formatMicros(lowestMean) + " to " + formatMicros(highestMean),
			})
		}
	}
	return t
}

// roundsNote returns the explanation of the table of rounds.
func roundsNote(run *result.Run) string {
	note := "In all tables, rates and latencies are medians of the rounds, and counts are sums. " +
		"A configuration counts as faster only if the ranges of the mean latency do not overlap."
	if hasRounds(run) && len(run.Cells[0].Rounds) < convincingRounds {
		note += fmt.Sprintf(" With so few rounds, that can happen by chance; use --count %d.", convincingRounds)
	}
	return note
}

// noiseRemark returns a remark if the two rates of a ratio have overlapping ranges, and otherwise "".
func noiseRemark(run *result.Run, r result.Ratio) string {
	if !hasRounds(run) {
		return ""
	}

	named := func(name string) *result.Cell {
		return &run.Cells[slices.IndexFunc(run.Cells, func(c result.Cell) bool { return c.Name == name })]
	}
	a, b := named(r.Name), named(r.Baseline)
	if isAlwaysLower(a, b, totalRate) || isAlwaysLower(b, a, totalRate) {
		return ""
	}
	return " (but the ranges overlap)"
}
