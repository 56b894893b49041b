package report

import (
	"cmp"
	"fmt"
	"math"
	"slices"

	"cartwheel/internal/tools/bench/result"
)

const (
	maxStalenessCharts = 12
	maxVersions        = 10 // largest k in a chart; the table has every k
	// maxImmediateDelay is the delay, in microseconds, up to which the chart plots reads at zero.
	maxImmediateDelay = 50
)

// stalenessSection shows how long reads stay stale. It has tables for every configuration whose
// staleness was measured, and charts for those in which stale reads were observed or predicted.
func stalenessSection(run *result.Run) section {
	s := section{ID: "staleness", Title: "How long reads stay stale"}
	var cells []*result.Cell
	fresh := 0
	for i := range run.Cells {
		c := &run.Cells[i]
		if c.Staleness == nil {
			continue
		}
		if minShare(sharesByDelay(c)) < 1 {
			cells = append(cells, c)
		} else {
			fresh++
		}
		s.Tables = append(s.Tables,
			shareTable(table{
				Caption: fmt.Sprintf("%s: fresh reads by time since the write was acknowledged; %s writes, prediction from %s latencies",
					cellName(c), formatCount(c.Staleness.Writes), formatCount(c.Staleness.Samples)),
				Header: []string{"delay", "reads", "fresh", "measured", "predicted"},
			}, sharesByDelay(c), tickMicros),
			shareTable(table{
				Caption: cellName(c) + ": reads that missed at most k versions",
				Header:  []string{"k", "reads", "at most k", "measured", "predicted"},
			}, sharesByVersions(c), trimmedDigits))
	}
	if len(s.Tables) == 0 {
		return s
	}
	slices.SortStableFunc(cells, func(a, b *result.Cell) int {
		return cmp.Compare(minShare(sharesByDelay(a)), minShare(sharesByDelay(b)))
	})
	s.Notes = append(s.Notes, "The charts show how likely a read is to return an acknowledged write, by the time since the "+
		"acknowledgement. The marks are measured, with 95% confidence intervals. The line is what the model of probabilistically "+
		"bounded staleness (PBS) predicts from replica latencies of the same run. The model assumes that all links are alike.")
	if run.Load.Rate > 0 {
		s.Notes = append(s.Notes, "Because of --rate, the probes for missed versions paused between their writes. "+
			"A read of a key that is written continuously can miss many more versions.")
	}
	s.Notes = append(s.Notes, probeErrorNotes(run.Cells)...)
	if slices.ContainsFunc(cells, func(c *result.Cell) bool { return isZoned(*c) }) {
		s.Notes = append(s.Notes, "The model makes no prediction for quorums that count by zone. The charts combine the reads of all zones.")
	}
	if fresh > 0 {
		s.Notes = append(s.Notes, "The charts leave out "+pluralize(fresh, "configuration")+" in which no read after a write was stale.")
	}
	if omitted := len(cells) - maxStalenessCharts; omitted > 0 {
		s.Notes = append(s.Notes, fmt.Sprintf("The %d configurations with the most stale reads are drawn; the tables have the other %d.", maxStalenessCharts, omitted))
		cells = cells[:maxStalenessCharts]
	}
	var unpredicted []string
	for _, c := range cells {
		predicted := func(shares []share) bool {
			return slices.ContainsFunc(shares, func(s share) bool { return isFinite(s.predicted) })
		}
		incomplete := !predicted(sharesByDelay(c)) || run.Load.Rate == 0 && len(sharesByVersions(c)) > 0 && !predicted(sharesByVersions(c))
		if incomplete && !isZoned(*c) {
			unpredicted = append(unpredicted, cellName(c))
		}
		// All charts use the y axis of the stalest configuration, so that they are comparable.
		s.Charts = append(s.Charts, delayChart(c, minShare(sharesByDelay(cells[0]))))
	}
	if len(s.Charts) > 0 {
		s.Charts[0].featured = true
	}
	if len(unpredicted) > 0 {
		s.Notes = append(s.Notes, "There were too few samples of replica latency for a prediction with "+joinNames(unpredicted)+
			". Increase --staleness-for.")
	}
	for _, c := range cells {
		if slices.ContainsFunc(sharesByVersions(c), func(s share) bool { return s.reads > 0 }) {
			s.Charts = append(s.Charts, versionsChart(c))
		}
	}
	return s
}

// probeErrorNotes returns a note for each configuration in which staleness probes failed, up to
// maxCellNotes.
func probeErrorNotes(cells []result.Cell) (list []string) {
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

// share is one point of a staleness chart, with an observed and a predicted probability.
type share struct {
	value       float64 // x value: a delay in microseconds, or a number of versions
	observed    float64 // NaN if there were no reads
	low, high   float64 // 95% confidence interval of observed
	predicted   float64 // NaN if there is no prediction
	reads, hits int64
}

// newShare returns a point of a staleness chart. value is its x coordinate (a delay or a number of
// versions). The point has the observed fraction hits/reads with its confidence interval, and the
// predicted fraction. A fraction is NaN if its inputs are invalid.
func newShare(value float64, reads, hits int64, predicted float64) share {
	s := share{value: value, reads: reads, hits: hits, predicted: predicted, observed: math.NaN()}
	if reads > 0 && hits >= 0 && hits <= reads {
		s.observed = float64(hits) / float64(reads)
		s.low, s.high = wilsonInterval(hits, reads)
	}
	if !isFinite(predicted) || predicted < 0 || predicted > 1 {
		s.predicted = math.NaN()
	}
	return s
}

// wilsonInterval returns the 95% Wilson score interval for hits successes in total trials. Unlike
// the normal approximation, the interval does not collapse to a point at 0 or 1.
func wilsonInterval(hits, total int64) (lo, hi float64) {
	const z = 1.96
	n, p := float64(total), float64(hits)/float64(total)
	middle := p + z*z/(2*n)
	half := z * math.Sqrt(p*(1-p)/n+z*z/(4*n*n))
	scale := 1 + z*z/n
	return min(max((middle-half)/scale, 0), p), max(min((middle+half)/scale, 1), p)
}

// sharesByDelay returns the shares of fresh reads, in ascending order of the delay after the write.
func sharesByDelay(c *result.Cell) (shares []share) {
	for _, f := range c.Staleness.Times {
		if isFinite(f.Delay) && f.Delay >= 0 {
			shares = append(shares, newShare(f.Delay, f.Reads, f.Fresh, f.Predicted))
		}
	}
	slices.SortStableFunc(shares, func(a, b share) int { return cmp.Compare(a.value, b.value) })
	return shares
}

// sharesByVersions returns, for each k, the share of reads that missed at most k versions.
func sharesByVersions(c *result.Cell) (shares []share) {
	for _, a := range c.Staleness.Versions {
		shares = append(shares, newShare(float64(a.K), a.Reads, a.Fresh, a.Predicted))
	}
	return shares
}

// minShare returns the lowest observed or predicted probability, or 1 if there is none.
func minShare(shares []share) float64 {
	lowest := 1.0
	for _, s := range shares {
		for _, v := range []float64{s.observed, s.predicted} {
			if isFinite(v) {
				lowest = min(lowest, v)
			}
		}
	}
	return lowest
}

// delayChart plots the probability of a fresh read against the delay after the write, on a
// logarithmic x axis. Reads without a delay get their own position to the left of the shortest
// delay. The y axis extends down to lowest.
func delayChart(c *result.Cell, lowest float64) chart {
	shares := sharesByDelay(c)
	lo, hi := math.Inf(1), math.Inf(-1)
	for _, s := range shares {
		if s.value > maxImmediateDelay {
			lo, hi = min(lo, s.value), max(hi, s.value)
		}
	}
	if lo > hi {
		lo, hi = 1e3, 1e4
	}
	delays := logAxis(lo, hi, 5, tickMicros)
	delays.lo -= max((delays.hi-delays.lo)*0.12, 0.3)
	delays.ticks = append(delays.ticks, tick{delays.lo, "0"})
	for i, s := range shares {
		if shares[i].value = delays.lo; s.value > maxImmediateDelay {
			shares[i].value = math.Log10(s.value)
		}
	}
	return shareChart(chart{
		ID: "fresh-time", title: cellName(c), subtitle: "fresh reads, by time since the acknowledgement",
		altText: fmt.Sprintf("Probability of a fresh read over time, measured with %s writes and predicted. "+
			"Stale reads right after a write: %s.", formatCount(c.Staleness.Writes), staleText(c.StaleReads)),
	}, shares, delays, lowest)
}

// versionsChart plots the probability that a read misses at most k versions against k.
func versionsChart(c *result.Cell) chart {
	shares := slices.DeleteFunc(sharesByVersions(c), func(s share) bool { return s.value < 0 || s.value > maxVersions })
	versions := axis{lo: 0, hi: 1}
	for _, s := range shares {
		versions.hi = max(versions.hi, s.value)
		versions.ticks = append(versions.ticks, tick{s.value, trimmedDigits(s.value)})
	}
	return shareChart(chart{
		ID: "fresh-versions", title: cellName(c) + ", k versions", subtitle: "reads that missed at most k writes, by k",
		altText: fmt.Sprintf("Probability that a read is at most k versions old, for %d values of k.", len(shares)),
	}, shares, versions, minShare(shares))
}

// shareChart adds the legend and the body to c, which already has its texts. Observed shares are
// drawn as markers with confidence intervals, and predicted shares as a line. The y axis spans only
// the range from about lowest to 100%, so that the difference between 99% and 100% is visible when
// all shares are high.
func shareChart(c chart, shares []share, x axis, lowest float64) chart {
	var predicted []point
	for _, s := range shares {
		if isFinite(s.predicted) {
			predicted = append(predicted, point{s.value, s.predicted})
		}
	}
	c.legend = []legendEntry{{"measured", lineStyle(0).legendSymbol(false, true)}}
	if len(predicted) > 0 {
		c.legend = append(c.legend, legendEntry{"predicted (PBS)", lineStyle(1).legendSymbol(true, false)})
	}
	y := linearAxis(max(min(lowest, 0.999), 0), 1, 5, tickPercent)
	c.draw = func(d *drawing, top float64) float64 {
		p := panel{d, y.labelWidth() + 8, top + 6, d.width - 14, top + 176, x, y}
		p.drawAxes()
		p.drawCurve(1, predicted)
		for _, s := range shares {
			if !isFinite(s.observed) {
				continue
			}
			low, high := p.position(s.value, max(s.low, y.lo)), p.position(s.value, s.high)
			p.drawLine(seriesColors[0], 1, nil, low, high)
			for _, end := range []point{low, high} {
				p.drawLine(seriesColors[0], 1, nil, point{end.x - 3, end.y}, point{end.x + 3, end.y})
			}
			p.drawMarker(seriesColors[0], 0, p.position(s.value, s.observed))
		}
		return p.bottom + 20
	}
	return c
}

// shareTable adds a row for each share to t, which already has its caption and header. format
// formats the x values.
func shareTable(t table, shares []share, format func(float64) string) table {
	for _, s := range shares {
		measured := "too few reads"
		if s.reads >= result.MinSamples {
			measured = formatShare(s.observed, s.reads)
		}
		t.Rows = append(t.Rows, []string{format(s.value), formatCount(s.reads), formatCount(s.hits), measured, formatPercent(s.predicted)})
	}
	return t
}
