package report

import "cartwheel/internal/tools/bench/result"

// withoutContext returns a run whose configurations have the results of the load below /v1. It has no configurations if that
// load was not measured. With keepProbes, they share the stale reads and the faults of the other load, for a recommendation.
func withoutContext(run *result.Run, keepProbes bool) *result.Run {
	view := &result.Run{}
	for _, c := range run.Cells {
		if c.WithoutContext == nil {
			continue
		}
		cell := *c.WithoutContext
		if cell.Name = c.Name; keepProbes {
			cell.StaleReads, cell.Staleness, cell.Events = c.StaleReads, c.Staleness, c.Events
		}
		view.Cells = append(view.Cells, cell)
	}
	return view
}

// summaryTables returns the summary table of each kind of write that was measured.
func summaryTables(run *result.Run) []table {
	second := withoutContext(run, false)
	if len(second.Cells) == 0 {
		return []table{summaryTable(run)}
	}
	with, without := summaryTable(run), summaryTable(second)
	with.Caption = "Writes that do not read first, like a PUT with a context"
	without.Caption = "Writes without a context, which read first, like a plain PUT below /v1"
	return []table{with, without}
}

// findingsByWrite returns the findings on speed, in a group for each kind of write if both kinds were measured.
func findingsByWrite(run *result.Run) []result.Finding {
	second := withoutContext(run, true)
	if len(second.Cells) == 0 {
		return speedFindings(run)
	}
	groups := []result.Finding{{Text: "If your writes have a context:"}, {Text: "If your writes have no context:"}}
	for i, load := range []*result.Run{run, second} {
		for _, f := range speedFindings(load) {
			groups[i].Items = append(append(groups[i].Items, f.Text), f.Items...)
		}
	}
	return groups
}
