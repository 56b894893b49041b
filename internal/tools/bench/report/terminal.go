package report

import (
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"

	"cartwheel/internal/tools/bench/result"
)

// These are ANSI escape sequences.
const (
	bold  = "\x1b[1m"
	red   = "\x1b[31m"
	reset = "\x1b[0m"
)

// textWidth is the column at which sentences are wrapped.
const textWidth = 100

// Table writes the report for a terminal: a table with one line for each configuration, a table of
// the faults if there were any, and the conclusion. If color is set, headings are bold and
// configurations with errors are red. Names in the run are escaped, so they cannot change the
// terminal's state. Table returns any error from w.
func Table(w io.Writer, run *result.Run, color bool) error {
	t := terminal{color: color}
	if len(run.Cells) == 0 {
		t.writeLine("No configuration was measured.", "")
	} else {
		t.writeReport(run)
	}
	if _, err := io.WriteString(w, t.String()); err != nil {
		return fmt.Errorf("write table: %w", err)
	}
	return nil
}

// terminal buffers the text report.
type terminal struct {
	strings.Builder
	color bool
}

// writeReport writes the setup, the summary tables, the fault table if there were faults, and the
// conclusion. The run must have at least one configuration.
func (t *terminal) writeReport(run *result.Run) {
	t.writeParagraph(describeSetup(run), "", "")
	tables := summaryTables(run)
	for _, tbl := range tables {
		if t.writeLine("", ""); len(tables) > 1 || run.Load.Writes != "" {
			t.writeLine(tbl.Caption+":", "")
		}
		t.writeTable(tbl)
	}
	for _, note := range summaryNotes(run) {
		t.writeParagraph(note, "", "")
	}
	if rounds := roundsTable(run); len(rounds.Rows) > 0 {
		t.writeLine("", "")
		t.writeTable(rounds)
		t.writeParagraph(roundsNote(run), "", "")
	}
	if faults := faultTable(run); len(faults.Rows) > 0 {
		t.writeLine("", "")
		t.writeTable(faults)
		t.writeParagraph(faultNote(run), "", "")
	}
	t.writeLine("", "")
	t.writeConclusion(Conclude(run))
}

// writeRecommendation writes the recommendation and its alternatives. The command is never wrapped, so that it can be copied.
func (t *terminal) writeRecommendation(r *result.Recommendation) {
	t.writeLine(r.Summary, bold)
	t.writeParagraph(r.Reason, "  ", "  ")

	if r.Command != "" {
		t.writeLine("", "")
		t.writeLine(commandIntroduction, "")
		t.writeLine("  "+r.Command, "")
	}

	for _, a := range r.Alternatives {
		t.writeLine("", "")
		t.writeParagraph(a.Reason, "Alternative: ", "  ")
	}
}

// writeConclusion writes the recommendation, the warnings, and then the other findings.
func (t *terminal) writeConclusion(c *result.Conclusion) {
	t.writeLine("Conclusion", bold)
	if c.Recommendation != nil {
		t.writeRecommendation(c.Recommendation)
	}

	for _, text := range c.Warnings {
		t.writeLine("", "")
		t.writeParagraph(text, "Warning: ", "  ")
	}

	findings := furtherFindings(c)
	if c.Recommendation != nil && len(findings) > 0 {
		t.writeLine("", "")
		t.writeLine("Notes", bold)
	}
	for _, f := range findings {
		t.writeParagraph(f.Text, "- ", "  ")
		for _, item := range f.Items {
			t.writeParagraph(item, "  - ", "    ")
		}
	}
}

// writeLine writes one line. If colour is enabled, it applies the ANSI sequence attribute, which
// may be empty.
func (t *terminal) writeLine(text, attribute string) {
	if t.color && attribute != "" {
		text = attribute + text + reset
	}
	t.WriteString(text + "\n")
}

// writeTable writes a table with aligned columns. Rows with errors are red.
func (t *terminal) writeTable(tbl table) {
	widths := make([]int, len(tbl.Header))
	for _, row := range append([][]string{tbl.Header}, tbl.Rows...) {
		for i, text := range row {
			widths[i] = max(widths[i], utf8.RuneCountInString(text))
		}
	}
	aligned := func(row []string) string {
		fields := make([]string, len(row))
		for i, text := range row {
			pad := strings.Repeat(" ", widths[i]-utf8.RuneCountInString(text))
			if fields[i] = text + pad; tbl.IsNumeric(i) {
				fields[i] = pad + text
			}
		}
		return strings.TrimRight(strings.Join(fields, "  "), " ")
	}
	t.writeLine(aligned(tbl.Header), bold)
	for _, row := range tbl.Rows {
		attribute := ""
		if i := slices.Index(tbl.Header, "errors"); i >= 0 && row[i] != "0" {
			attribute = red
		}
		t.writeLine(aligned(row), attribute)
	}
}

// continuation matches a word that must stay on the same line as the preceding word: a part of a
// configuration's name, or a unit.
var continuation = regexp.MustCompile(`^(?:(?:R|W|PR|PW|DW)=|(?:strict|default|µs|ms|s)\b)`)

// writeParagraph writes text wrapped at textWidth. The first line starts with first, and the other
// lines start with indent.
func (t *terminal) writeParagraph(text, first, indent string) {
	var words []string
	for word := range strings.FieldsSeq(text) {
		if len(words) > 0 && continuation.MatchString(word) {
			words[len(words)-1] += " " + word
		} else {
			words = append(words, word)
		}
	}
	line := first
	for i, word := range words {
		switch {
		case i == 0:
			line += word
		case utf8.RuneCountInString(line+" "+word) > textWidth:
			t.writeLine(line, "")
			line = indent + word
		default:
			line += " " + word
		}
	}
	t.writeLine(line, "")
}
