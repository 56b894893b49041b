package report

import (
	"cmp"
	"fmt"
	"math"
	"slices"

	"cartwheel/internal/tools/bench/result"
)

const (
	maxStale    = 12
	maxVersions = 10 // k of the chart; the table has all
	// atOnce is the delay, in microseconds, up to which the chart draws reads at zero.
	atOnce = 50
)

// staleSection draws how fresh answers were: for cells in which some were not, or were not
// expected to be.
func staleSection(run *result.Run) section {
	s := section{ID: "staleness", Title: "How long reads stay stale"}
	var cells []*result.Cell
	fresh := 0
	for i := range run.Cells {
		c := &run.Cells[i]
		if c.Staleness == nil {
			continue
		}
		if leastShare(freshness(c)) < 1 {
			cells = append(cells, c)
		} else {
			fresh++
		}
		s.Tables = append(s.Tables,
			shareTable(table{
				Caption: fmt.Sprintf("%s: fresh reads by time since the write was acknowledged; %s writes, prediction from %s latencies",
					cellName(c), thousands(c.Staleness.Writes), thousands(c.Staleness.Samples)),
				Head: []string{"delay", "reads", "fresh", "measured", "predicted"},
			}, freshness(c), tickMicros),
			shareTable(table{
				Caption: cellName(c) + ": reads that missed at most k versions",
				Head:    []string{"k", "reads", "at most k", "measured", "predicted"},
			}, ages(c), significant))
	}
	if len(s.Tables) == 0 {
		return s
	}
	slices.SortStableFunc(cells, func(a, b *result.Cell) int {
		return cmp.Compare(leastShare(freshness(a)), leastShare(freshness(b)))
	})
	s.Notes = append(s.Notes, "The charts show how likely a read is to return an acknowledged write, by the time since the "+
		"acknowledgement. The marks are measured, with 95% confidence intervals. The line is what the model of probabilistically "+
		"bounded staleness (PBS) predicts from replica latencies of the same run. The model assumes that all links are alike.")
	s.Notes = append(s.Notes, probeErrors(run.Cells)...)
	if fresh > 0 {
		s.Notes = append(s.Notes, "The charts leave out "+plural(fresh, "configuration")+" in which none of these reads was stale.")
	}
	if left := len(cells) - maxStale; left > 0 {
		s.Notes = append(s.Notes, fmt.Sprintf("The %d configurations with the most stale reads are drawn; the tables have the other %d.", maxStale, left))
		cells = cells[:maxStale]
	}
	var without []string
	for _, c := range cells {
		predicted := func(shares []share) bool {
			return slices.ContainsFunc(shares, func(s share) bool { return usable(s.predicted) })
		}
		if !predicted(freshness(c)) || len(ages(c)) > 0 && !predicted(ages(c)) {
			without = append(without, cellName(c))
		}
		// All on the axis of the stalest one, so that they can be compared.
		s.Charts = append(s.Charts, freshChart(c, leastShare(freshness(cells[0]))))
	}
	if len(without) > 0 {
		s.Notes = append(s.Notes, "There were too few samples of replica latency for a prediction with "+listed(without)+
			". Increase --staleness-for.")
	}
	for _, c := range cells {
		if slices.ContainsFunc(ages(c), func(s share) bool { return s.reads > 0 }) {
			s.Charts = append(s.Charts, ageChart(c))
		}
	}
	return s
}

// probeErrors says of which cells probes had no answer.
func probeErrors(cells []result.Cell) (list []string) {
	for i := range cells {
		c := &cells[i]
		if c.Staleness == nil || len(c.Staleness.Errors) == 0 {
			continue
		}
		if len(list) == maxCellNotes {
			return append(list, "More configurations had failed probes; see the JSON.")
		}
		list = append(list, "Failed probes count as neither fresh nor stale. With "+
			cellName(c)+": "+errorKinds(c.Staleness.Errors)+".")
	}
	return list
}

// share is one probability, observed and predicted.
type share struct {
	value       float64 // what it belongs to: a delay in microseconds, or a number of versions
	observed    float64 // not a number: no reads
	low, high   float64 // of the 95 % interval
	predicted   float64 // not a number: no prediction
	reads, hits int64
}

func newShare(value float64, reads, hits int64, predicted float64) share {
	s := share{value: value, reads: reads, hits: hits, predicted: predicted, observed: math.NaN()}
	if reads > 0 && hits >= 0 && hits <= reads {
		s.observed = float64(hits) / float64(reads)
		s.low, s.high = wilson(hits, reads)
	}
	if !usable(predicted) || predicted < 0 || predicted > 1 {
		s.predicted = math.NaN()
	}
	return s
}

// wilson returns the interval that Wilson's score gives for a share with 95 % confidence. Unlike
// the normal approximation it is never empty at 0 or 1.
func wilson(hits, of int64) (lo, hi float64) {
	const z = 1.96
	n, p := float64(of), float64(hits)/float64(of)
	middle := p + z*z/(2*n)
	half := z * math.Sqrt(p*(1-p)/n+z*z/(4*n*n))
	scale := 1 + z*z/n
	return min(max((middle-half)/scale, 0), p), max(min((middle+half)/scale, 1), p)
}

// freshness returns the shares of fresh answers by delay, rising.
func freshness(c *result.Cell) (shares []share) {
	for _, f := range c.Staleness.Times {
		if usable(f.Delay) && f.Delay >= 0 {
			shares = append(shares, newShare(f.Delay, f.Reads, f.Fresh, f.Predicted))
		}
	}
	slices.SortStableFunc(shares, func(a, b share) int { return cmp.Compare(a.value, b.value) })
	return shares
}

// ages returns the shares of answers that missed at most so many versions.
func ages(c *result.Cell) (shares []share) {
	for _, a := range c.Staleness.Versions {
		shares = append(shares, newShare(float64(a.K), a.Reads, a.Fresh, a.Predicted))
	}
	return shares
}

// leastShare is the smallest probability, observed or predicted.
func leastShare(shares []share) float64 {
	least := 1.0
	for _, s := range shares {
		for _, v := range []float64{s.observed, s.predicted} {
			if usable(v) {
				least = min(least, v)
			}
		}
	}
	return least
}

// freshChart draws the probability of a fresh answer over the logarithm of the delay. No delay
// at all has a place of its own, left of the smallest.
func freshChart(c *result.Cell, least float64) chart {
	shares := freshness(c)
	lo, hi := math.Inf(1), math.Inf(-1)
	for _, s := range shares {
		if s.value > atOnce {
			lo, hi = min(lo, s.value), max(hi, s.value)
		}
	}
	if lo > hi {
		lo, hi = 1e3, 1e4
	}
	delays := logarithmic(lo, hi, 5, tickMicros)
	delays.lo -= max((delays.hi-delays.lo)*0.12, 0.3)
	delays.ticks = append(delays.ticks, tick{delays.lo, "0"})
	for i, s := range shares {
		if shares[i].value = delays.lo; s.value > atOnce {
			shares[i].value = math.Log10(s.value)
		}
	}
	return shareChart(chart{
		ID: "fresh-time", title: cellName(c), sub: "fresh reads, by time since the acknowledgement",
		desc: fmt.Sprintf("Probability of a fresh read over time, measured with %s writes and predicted. "+
			"Stale reads right after a write: %s.", thousands(c.Staleness.Writes), staleText(c.StaleReads)),
	}, shares, delays, least)
}

// ageChart draws the probability of an answer that is at most k versions old.
func ageChart(c *result.Cell) chart {
	shares := slices.DeleteFunc(ages(c), func(s share) bool { return s.value < 0 || s.value > maxVersions })
	versions := axis{lo: 0, hi: 1}
	for _, s := range shares {
		versions.hi = max(versions.hi, s.value)
		versions.ticks = append(versions.ticks, tick{s.value, significant(s.value)})
	}
	return shareChart(chart{
		ID: "fresh-versions", title: cellName(c) + ", k versions", sub: "reads that missed at most k writes, by k",
		desc: fmt.Sprintf("Probability that a read is at most k versions old, for %d values of k.", len(shares)),
	}, shares, versions, leastShare(shares))
}

// shareChart completes a chart that has its texts. It draws observed shares as marks with their intervals, and predicted
// ones as a line, over their values on x. The axis of shares ends at 100 % and begins below least: if all shares are high,
// the difference between 99 % and 100 % can be seen.
func shareChart(c chart, shares []share, x axis, least float64) chart {
	var predicted []point
	for _, s := range shares {
		if usable(s.predicted) {
			predicted = append(predicted, point{s.value, s.predicted})
		}
	}
	c.keys = []key{{"measured", style(0).sign(false, true)}}
	if len(predicted) > 0 {
		c.keys = append(c.keys, key{"predicted (PBS)", style(1).sign(true, false)})
	}
	y := linear(max(min(least, 0.999), 0), 1, 5, tickPercent)
	c.draw = func(d *drawing, top float64) float64 {
		p := panel{d, y.room() + 8, top + 6, d.wide - 14, top + 176, x, y}
		p.grid()
		p.curve(1, predicted)
		for _, s := range shares {
			if !usable(s.observed) {
				continue
			}
			low, high := p.at(s.value, max(s.low, y.lo)), p.at(s.value, s.high)
			p.line(series[0], 1, nil, low, high)
			for _, end := range []point{low, high} {
				p.line(series[0], 1, nil, point{end.x - 3, end.y}, point{end.x + 3, end.y})
			}
			p.mark(series[0], 0, p.at(s.value, s.observed))
		}
		return p.bottom + 20
	}
	return c
}

// shareTable adds a row for each share to a table that has its caption and head.
func shareTable(t table, shares []share, format func(float64) string) table {
	for _, s := range shares {
		measured := "too few reads"
		if s.reads >= result.MinSamples {
			measured = shareText(s.observed, s.reads)
		}
		t.Rows = append(t.Rows, []string{format(s.value), thousands(s.reads), thousands(s.hits), measured, percent(s.predicted)})
	}
	return t
}
