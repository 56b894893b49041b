package faults

import (
	"testing"

	"cartwheel/internal/testkit/e2e"
)

// TestSimulationFindsPlantedRangeBugs breaks rules of the range read, and expects the simulation to find each bug.
func TestSimulationFindsPlantedRangeBugs(t *testing.T) {
	const incomplete = `misses the (term|value)|returns the removed term|returns an object with|counts \d+ keys`
	edit := func(file, old, new string) []e2e.Edit {
		return []e2e.Edit{{File: "internal/data/scan/" + file, Old: old, New: new}}
	}

	findInSimulation(t, nil, []simulatedBug{
		{"hints are not read", incomplete, edit("hints.go", "if len(streams) == 0 {", "if true {")},
		{"queries ignore hints", incomplete, edit("hints.go", "if usesFallbacks {", "if usesFallbacks && false {")},
		{"unequal hashes count as equal", incomplete, edit("readset.go", "set.isEqual = areAllEqual", "set.isEqual = true")},
		{"one owner is merged", incomplete, edit("plan.go", "range set.Readable {", "range set.Readable[:min(1, len(set.Readable))] {")},
		{"no owner replaces a failed one", incomplete, edit("merge.go", "m.addSources(e.failed, e.from)", "m.addSources(nil, e.from)")},
		{"unread members may be a write quorum", incomplete, edit("gaps.go", "if readsAll {", "if readsAll || true {")},
		{"gaps are not reported", incomplete, edit("gaps.go", "r.Gaps.Add(p, gap)", "_, _ = p, gap")},
		{"a quorum read replaces its row", incomplete, edit("rows.go", "if !r.HasWriteBeyond(read) {", "if true {")},
		{"hits of different versions agree", incomplete, edit("hits.go", "other.Digest != first.Digest", "other.Digest != other.Digest")},
		{"a drop deletes only what its read finds", `the drop of .* misses`, []e2e.Edit{
			{File: "httpapi/internal/buckets/drop.go", Old: "MergeOrLater(got.Object, row.Object)", New: "MergeOrLater(got.Object, got.Object)"},
		}},
	})
}
