package report

import (
	"cmp"

	"cartwheel/internal/tools/bench/result"
)

// withoutContext returns a run whose configurations have the results of the load below /v1. It has no configurations if that
// load was not measured. With keepProbes, they share the stale reads and the faults of the other load.
func withoutContext(run *result.Run, keepProbes bool) *result.Run {
	view := &result.Run{Load: run.Load}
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

// writeCaptions has the caption of the summary table for each kind of write.
var writeCaptions = map[string]string{
	result.WithContext:    "Writes that do not read first, like a PUT with a context",
	result.WithoutContext: "Writes without a context, which read first, like a plain PUT below /v1",
}

// summaryTables returns the summary table of each kind of write that was measured.
func summaryTables(run *result.Run) []table {
	first := summaryTable(run, false)
	repeated := withoutContext(run, false)
	if len(repeated.Cells) == 0 {
		first.Caption = cmp.Or(writeCaptions[run.Load.Writes], first.Caption)
		return []table{first}
	}

	second := summaryTable(repeated, true)
	first.Caption = writeCaptions[result.WithContext]
	second.Caption = writeCaptions[result.WithoutContext]
	return []table{first, second}
}

// stepsByWrite returns the costs of the steps of consistency, in a group for each kind of write if both kinds were measured.
func stepsByWrite(run *result.Run) []result.Finding {
	second := withoutContext(run, true)
	if len(second.Cells) == 0 {
		return []result.Finding{stepsFinding(run)}
	}
	groups := []result.Finding{{Text: "If your writes have a context:"}, {Text: "If your writes have no context:"}}
	for i, load := range []*result.Run{run, second} {
		f := stepsFinding(load)
		groups[i].Items = append([]string{f.Text}, f.Items...)
	}
	return groups
}
