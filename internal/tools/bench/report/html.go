package report

import (
	"cmp"
	_ "embed"
	"fmt"
	"html/template"
	"io"
	"regexp"
	"strings"

	"cartwheel/internal/tools/bench/result"
)

//go:embed page.gohtml
var pageSource string

var pageTemplate = template.Must(template.New("page").Funcs(template.FuncMap{
	"splitFlags": splitFlags, "furtherFindings": furtherFindings, "allAlternatives": allAlternatives,
}).Parse(pageSource))

// flagsInText matches command-line flags with their values, such as "--r 2 --w 2" or "--during kill".
var flagsInText = regexp.MustCompile(`--[a-z-]+(?: (?:[0-9][0-9,]*|quorum|kill|partition|sloppy,strict|strict)\b)?`)

// span is a part of a sentence that is either plain text or code.
type span struct {
	Text   string
	IsCode bool
}

// splitFlags splits a sentence into spans, so that the page can format its command-line flags as
// code.
func splitFlags(sentence string) (spans []span) {
	done := 0
	for _, at := range flagsInText.FindAllStringIndex(sentence, -1) {
		spans = append(spans, span{Text: sentence[done:at[0]]}, span{Text: sentence[at[0]:at[1]], IsCode: true})
		done = at[1]
	}
	return append(spans, span{Text: sentence[done:]})
}

// section is a part of the page with a heading, notes, charts, and tables of the charts' values.
type section struct {
	ID, Title string
	Notes     []string
	Charts    []chart
	Tables    []table
}

// HTML writes the report as one self-contained page, which needs no other file, server or script.
// It returns any error from w.
func HTML(w io.Writer, run *result.Run) error {
	title := "Cartwheel benchmark"
	if run.Load.Workload != "" {
		title += ": " + truncate(run.Load.Workload, 40)
	}
	sections := buildSections(run)
	featured := takeFeaturedCharts(sections)
	page := map[string]any{
		"Title": title, "ComparesLoads": comparesLoads(run), "ComparesSteps": comparesSteps(run),
		"Light": template.CSS(cssVariables(false)), "Dark": template.CSS(cssVariables(true)),
		"Setting": describeSetup(run), "Conclusion": Conclude(run), "Summary": summaryTables(run), "Notes": summaryNotes(run),
		"Faults": faultTable(run), "FaultNote": faultNote(run), "Sections": sections, "CommandIntroduction": commandIntroduction,
		"Featured": featured, "Rounds": roundsTable(run), "RoundsNote": roundsNote(run),
		"Command": escapeUnprintable(run.Command), "Facts": setupFacts(run), "Nodes": nodeTable(run.Cluster), "Schema": run.Schema,
	}
	if c, ok := tradeOffChart(run); ok {
		page["TradeOff"] = c
	}
	err := pageTemplate.Execute(w, page)
	if err != nil {
		return fmt.Errorf("write page: %w", err)
	}
	return nil
}

// focusOf returns the configuration whose charts the page shows at once: the recommended one, or else
// the first. It returns nil if the run has none.
func focusOf(run *result.Run) *result.Cell {
	if len(run.Cells) == 0 {
		return nil
	}
	return cmp.Or(choose(run).best, &run.Cells[0])
}

// takeFeaturedCharts removes the featured charts from the sections and returns them. The wide charts
// come last, so that the others share a row.
func takeFeaturedCharts(sections []section) []chart {
	var narrow, wide []chart
	for i, s := range sections {
		sections[i].Charts = nil
		for _, c := range s.Charts {
			switch {
			case !c.featured:
				sections[i].Charts = append(sections[i].Charts, c)
			case c.Wide:
				wide = append(wide, c)
			default:
				narrow = append(narrow, c)
			}
		}
	}
	return append(narrow, wide...)
}

// buildSections returns the sections of the page that have content. It adds a numeric suffix to
// duplicate chart IDs.
func buildSections(run *result.Run) (list []section) {
	seen := map[string]int{}
	second := comparisonSection(withoutContext(run, false))
	second.ID, second.Title = "without-context", "Configurations compared, with writes without a context"
	for i, c := range second.Charts {
		second.Charts[i].ID, second.Charts[i].subtitle = "without-context-"+c.ID, "no context; "+c.subtitle
	}
	for _, s := range []section{comparisonSection(run), second, latencySection(run), timelineSection(run), stalenessSection(run), cpuSection(run)} {
		for i := range s.Charts {
			c := &s.Charts[i]
			if seen[c.ID]++; seen[c.ID] > 1 {
				c.ID += fmt.Sprintf("-%d", seen[c.ID])
			}
		}
		if len(s.Charts)+len(s.Tables) > 0 {
			list = append(list, s)
		}
	}
	return list
}

// comparisonSection compares the configurations, with heat maps for full matrices and bar charts
// for the other configurations.
func comparisonSection(run *result.Run) section {
	s := section{ID: "cells", Title: "Configurations compared"}
	full, others := findMatrices(run.Cells)
	for _, m := range full {
		for _, x := range comparisonMetrics(run.Cells) {
			s.Charts = append(s.Charts, heatMap(m, x))
		}
	}
	if len(full) > 0 {
		s.Notes = []string{"In a heat map, R increases to the right and W upwards. Stronger blue is better and stronger orange is worse. " +
			"The colour scales begin at 0, so that small differences look small."}
	}
	for _, x := range comparisonMetrics(run.Cells) {
		s.Charts = append(s.Charts, metricBars(others, x)...)
	}
	return s
}

// cpuSection shows the CPU time and memory that the nodes and the load generator used.
func cpuSection(run *result.Run) section {
	s := section{ID: "cpu", Title: "CPU time", Charts: cpuCharts(run.Cells)}
	t := table{Caption: "CPU time and memory of each process", LeftColumns: 2,
		Header: []string{"configuration", "process", "CPU time", "CPU per operation", "memory at the end"}}
	for i := range run.Cells {
		c := &run.Cells[i]
		for _, u := range append(c.Nodes[:len(c.Nodes):len(c.Nodes)], c.Generator) {
			cpu, memory := dash, dash
			if u.CPUSeconds > 0 {
				cpu = formatSeconds(u.CPUSeconds)
			}
			if u.RSSBytes > 0 {
				memory = formatBytes(u.RSSBytes)
			}
			t.Rows = append(t.Rows, []string{cellName(c), escapeUnprintable(u.Name), cpu, formatMicros(cpuPerOp(c, u)), memory})
		}
	}
	if len(t.Rows) > 0 {
		s.Tables = []table{t}
	}
	return s
}

// slugify reduces s to at most 24 lower-case letters, digits and dashes, for use in an HTML id or a
// file name.
func slugify(s string) string {
	s = strings.Map(func(r rune) rune {
		switch {
		case r >= 'a' && r <= 'z' || r >= '0' && r <= '9':
			return r
		case r == ' ':
			return '-'
		}
		return -1
	}, strings.ToLower(s))
	return s[:min(len(s), 24)]
}
