package report

import (
	"fmt"
	"slices"

	"cartwheel/internal/tools/bench/result"
)

// comparesLoads reports whether the cells of a run are different loads with the same N, R and W.
func comparesLoads(run *result.Run) bool {
	return len(run.Cells) > 0 && run.Cells[0].Load != nil && !comparesSteps(run)
}

// ratioFinding states the throughput of each load on a data type relative to its baseline.
func ratioFinding(run *result.Run) result.Finding {
	f := newFinding("Throughput of the data types relative to plain objects:")
	_, unreliable := rankByLatency(run.Cells)
	for _, r := range run.Ratios {
		text := fmt.Sprintf("%s: %.2f times the rate of %s%s.", truncate(r.Name, 80), r.Throughput, truncate(r.Baseline, 80), noiseRemark(run, r))
		if slices.ContainsFunc(unreliable, func(c *result.Cell) bool { return c.Name == r.Name || c.Name == r.Baseline }) {
			text += " This ratio is unreliable, because too few operations finished or too many failed."
		}
		f.Items = append(f.Items, text)
	}
	for i := range run.Cells {
		c := &run.Cells[i]
		if c.Load != nil && c.Load.DataType != "" && !slices.ContainsFunc(run.Ratios, func(r result.Ratio) bool { return r.Name == c.Name }) {
			f.Items = append(f.Items, cellName(c)+": no ratio, because no operation of its baseline succeeded in time. Increase --for.")
		}
	}
	return f
}

// describeValues describes what the keys of a load contain.
func describeValues(l result.Load) string {
	switch {
	case l.Elements > 0:
		return "a set of " + pluralize(l.Elements, "element")
	case l.DataType != "":
		return "a " + truncate(l.DataType, 24)
	case l.ValueMin != l.ValueMax:
		return formatCount(l.ValueMin) + " to " + pluralize(l.ValueMax, "byte")
	}
	return pluralize(l.ValueMax, "byte")
}

// loadFacts describes the load of each cell that has a load of its own.
func loadFacts(cells []result.Cell) (list []fact) {
	for i := range cells {
		if l := cells[i].Load; l != nil && cells[i].Consistency == "" {
			list = append(list, fact{cellName(&cells[i]), pluralize(l.Keys, "key") + ", each with " + describeValues(*l)})
		}
	}
	return list
}
