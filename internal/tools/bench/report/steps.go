package report

import (
	"fmt"
	"slices"

	"cartwheel/internal/tools/bench/result"
)

// comparesSteps reports whether the cells of a run are the steps from eventual to linearizable
// consistency.
func comparesSteps(run *result.Run) bool { return len(run.Cells) > 0 && run.Cells[0].Consistency != "" }

// stepsNote explains the rows of the summary table in a run that compares the steps.
const stepsNote = "The steps eventual and session use R=1 W=1, and in a session a read has the token of the write. " +
	"The step quorum uses majorities for R and W, and the step linearizable uses the bucket type consistent, whose writes need no context."

// stepsFinding states the cost and the stale reads of each step. It recommends no step, because the
// guarantees differ.
func stepsFinding(run *result.Run) result.Finding {
	f := newFinding("The cost of each step of consistency:")
	_, unreliable := rankByLatency(run.Cells)
	for i := range run.Cells {
		c := &run.Cells[i]
		text := nameWithLatencies(c)
		for _, r := range run.Ratios {
			if r.Name == c.Name && run.Load.Rate == 0 { // At a fixed rate, the ratio says nothing about the cost.
				text += fmt.Sprintf(", %.2f times the rate of %s", r.Throughput, truncate(r.Baseline, 80)) + noiseRemark(run, r)
			}
		}
		switch {
		case hadStaleReads(c):
			text += ", with stale reads"
		case neverStale(c):
			text += ", without stale reads"
		}
		if slices.Contains(unreliable, c) {
			text += ". These figures are unreliable, because too few operations finished or too many failed"
		}
		f.Items = append(f.Items, text+".")
	}
	return f
}
