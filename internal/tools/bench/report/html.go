package report

import (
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

var pageTemplate = template.Must(template.New("page").Funcs(template.FuncMap{"withCode": withCode}).Parse(pageSource))

// flagsInText matches command-line flags with their values, such as "--r 2 --w 2" or "--during kill".
var flagsInText = regexp.MustCompile(`--[a-z-]+(?: (?:[0-9][0-9,]*|quorum|kill|partition|sloppy,strict|strict)\b)?`)

// span is a part of a sentence.
type span struct {
	Text   string
	IsCode bool
}

// withCode splits a sentence so that the page can set its flags as code.
func withCode(sentence string) (spans []span) {
	done := 0
	for _, at := range flagsInText.FindAllStringIndex(sentence, -1) {
		spans = append(spans, span{Text: sentence[done:at[0]]}, span{Text: sentence[at[0]:at[1]], IsCode: true})
		done = at[1]
	}
	return append(spans, span{Text: sentence[done:]})
}

// section is a heading of the page with charts and their values.
type section struct {
	ID, Title string
	Notes     []string
	Charts    []chart
	Tables    []table
}

// HTML writes a run as one page that needs nothing else: no file, no server, no script. It returns the error of w.
func HTML(w io.Writer, run *result.Run) error {
	title := "Cartwheel benchmark"
	if run.Load.Workload != "" {
		title += ": " + clip(run.Load.Workload, 40)
	}
	page := map[string]any{
		"Title": title, "Light": template.CSS(variables(false)), "Dark": template.CSS(variables(true)),
		"Setting": setting(run), "Conclusion": Conclude(run), "Summary": summary(run), "Notes": notes(run),
		"Faults": faultTable(run), "FaultNote": faultNote(run), "Sections": sections(run),
		"Command": printable(run.Command), "Facts": facts(run), "Nodes": nodeTable(run.Cluster), "Schema": run.Schema,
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

// sections returns all headings that have something to show, with charts whose ids differ.
func sections(run *result.Run) (list []section) {
	seen := map[string]int{}
	for _, s := range []section{overview(run), latencySection(run), timeSection(run), staleSection(run), cpuSection(run)} {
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

// overview shows what the cells differ in: heat maps of matrices, and bars of what is left.
func overview(run *result.Run) section {
	s := section{ID: "cells", Title: "Configurations compared"}
	full, others := matrices(run.Cells)
	for _, m := range full {
		for _, x := range metrics(run.Cells) {
			s.Charts = append(s.Charts, heatMap(m, x))
		}
	}
	if len(full) > 0 {
		s.Notes = []string{"In a heat map, R increases to the right and W upwards. Stronger blue is better and stronger orange is worse. " +
			"The colour scales begin at 0, so that small differences look small."}
	}
	for _, x := range metrics(run.Cells) {
		s.Charts = append(s.Charts, metricBars(others, x)...)
	}
	return s
}

// cpuSection shows what the nodes and the generator used.
func cpuSection(run *result.Run) section {
	s := section{ID: "cpu", Title: "CPU time", Charts: cpuCharts(run.Cells)}
	t := table{Caption: "CPU time and memory of each process", Left: 2,
		Head: []string{"configuration", "process", "CPU time", "CPU per operation", "memory at the end"}}
	for i := range run.Cells {
		c := &run.Cells[i]
		for _, u := range append(c.Nodes[:len(c.Nodes):len(c.Nodes)], c.Generator) {
			cpu, memory := dash, dash
			if u.CPUSeconds > 0 {
				cpu = inSeconds(u.CPUSeconds)
			}
			if u.RSSBytes > 0 {
				memory = inBytes(u.RSSBytes)
			}
			t.Rows = append(t.Rows, []string{cellName(c), printable(u.Name), cpu, inMicros(cpuPerOp(c, u)), memory})
		}
	}
	if len(t.Rows) > 0 {
		s.Tables = []table{t}
	}
	return s
}

// slug returns letters, digits and dashes of a name, for an id and the name of a file.
func slug(s string) string {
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
