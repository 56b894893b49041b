package report

import (
	"cmp"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"

	"github.com/fatih/color"

	"cartwheel/internal/base/texttable"
	"cartwheel/internal/tools/bench/result"
)

// Sentences are wrapped at the terminal's width up to maxTextWidth, and in a file at fileTextWidth.
const (
	fileTextWidth = 80
	maxTextWidth  = 100
)

// Table writes the report as text: a table with one line for each configuration, a table of
// the faults if there were any, and the conclusion. If colored is set, headings are bold and
// configurations with errors are red. Names in the run are escaped, so they cannot change the
// terminal's state. Table returns any error from w.
func Table(w io.Writer, run *result.Run, colored bool) error {
	return TableForWidth(w, run, colored, 0)
}

// TableForWidth is like [Table] for a terminal with the given number of columns, and splits the tables
// that are wider. A width of 0 stands for a file or a pipe, where each table stays whole.
func TableForWidth(w io.Writer, run *result.Run, colored bool, width int) error {
	t := terminal{color: colored, width: width}
	if len(run.Cells) == 0 {
		t.writeLine("No configuration was measured.")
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
	width int // 0 for a file or a pipe
}

// writeReport writes the setup, the summary tables, the fault table if there were faults, and the
// conclusion. The run must have at least one configuration.
func (t *terminal) writeReport(run *result.Run) {
	t.writeParagraph(describeSetup(run), "", "")
	tables := summaryTables(run)
	for _, tbl := range tables {
		if t.writeLine(""); len(tables) > 1 || run.Load.Writes != "" {
			t.writeHeading(tbl.Caption + ":")
		}
		t.writeTable(tbl)
		if slices.Contains(tbl.Header, toleratesColumn) {
			t.writeParagraph(toleratesNote, "", "")
		}
	}
	for _, note := range notesOnFigures(run) {
		t.writeParagraph(note, "", "")
	}
	if rounds := roundsTable(run); len(rounds.Rows) > 0 {
		t.writeLine("")
		t.writeTable(rounds)
		t.writeParagraph(roundsNote(run), "", "")
	}
	t.writeFaults(faultTable(run))
	t.writeConclusion(run)
}

// writeFaults writes the table of faults. If the terminal is too narrow, each fault gets its own table.
func (t *terminal) writeFaults(faults table) {
	if len(faults.Rows) > 0 && faults.fits(t.width) {
		t.writeLine("")
		t.writeTable(faults)
		return
	}

	for _, group := range faults.groupByFirstColumn() {
		t.writeLine("")
		t.writeHeading("During " + group.Caption + ":")
		t.writeTable(group)
	}
}

// writeConclusion writes the most important part last, so that it stays on the screen: the notes and
// the alternatives come first, then the warnings, and then the recommendation.
func (t *terminal) writeConclusion(run *result.Run) {
	c := Conclude(run)
	findings := furtherFindings(c)
	if c.Recommendation == nil {
		t.writeWarnings(c.Warnings)
		t.writeFindings("Conclusion", findings)
		return
	}

	if !hasFallbackNodes(run) {
		findings = slices.DeleteFunc(findings, func(f result.Finding) bool { return f.Text == sloppyNote })
	}
	t.writeFindings("Notes", findings)

	var alternatives []result.Finding
	for _, a := range allAlternatives(c.Recommendation) {
		alternatives = append(alternatives, result.Finding{Text: a.Reason})
	}
	safer := cmp.Or(truncate(c.Recommendation.Name, 80), "fresh reads")
	if c.Recommendation.BestMeasured != nil {
		safer = "the default"
	}
	t.writeFindings("Alternatives to "+safer, alternatives)

	t.writeWarnings(c.Warnings)
	t.writeRecommendation(c.Recommendation)
}

func (t *terminal) writeWarnings(warnings []string) {
	for _, text := range warnings {
		t.writeLine("")
		t.writeParagraph(text, "Warning: ", "  ")
	}
}

// writeFindings writes a list with a heading, unless the list is empty.
func (t *terminal) writeFindings(heading string, findings []result.Finding) {
	if len(findings) == 0 {
		return
	}

	t.writeLine("")
	t.writeHeading(heading, color.Bold)
	for _, f := range findings {
		t.writeParagraph(f.Text, "- ", "  ")
		for _, item := range f.Items {
			t.writeParagraph(item, "  - ", "    ")
		}
	}
}

// writeRecommendation writes the recommendation. The command is never wrapped, so that it can be copied.
func (t *terminal) writeRecommendation(r *result.Recommendation) {
	t.writeLine("")
	t.writeLine("Conclusion", color.Bold)
	t.writeHeading(r.Summary, color.Bold)
	t.writeParagraph(r.Reason, "  ", "  ")

	if r.Command != "" {
		t.writeLine("")
		t.writeHeading(commandIntroduction)
		t.writeLine("  " + r.Command)
	}
}

// writeLine writes one line. It applies the attributes only if colour is enabled.
func (t *terminal) writeLine(text string, attributes ...color.Attribute) {
	if t.color && len(attributes) > 0 {
		style := color.New(attributes...)
		style.EnableColor() // The library would only check whether standard output is a terminal.
		text = style.Sprint(text)
	}
	t.WriteString(text + "\n")
}

// writeTable writes a table, in several parts if it is wider than the terminal.
func (t *terminal) writeTable(tbl table) {
	for i, part := range tbl.splitToFit(t.width) {
		if i > 0 {
			t.writeLine("")
		}
		t.writeAligned(part)
	}
}

// writeAligned writes a table with aligned columns. Rows with errors are red.
func (t *terminal) writeAligned(tbl table) {
	lines := tbl.lines()
	t.writeLine(lines[0], color.Bold)

	errorColumn := slices.Index(tbl.Header, "errors")
	for i, line := range lines[1:] {
		if errorColumn >= 0 && tbl.Rows[i][errorColumn] != "0" {
			t.writeLine(line, color.FgRed)
		} else {
			t.writeLine(line)
		}
	}
}

// continuation matches a word that must stay on the same line as the preceding word: a part of a
// configuration's name, or a unit.
var continuation = regexp.MustCompile(`^(?:(?:R|W|PR|PW|DW)=|(?:strict|default|clients|operations/s|per|zone|µs|ms|s)\b)`)

// writeHeading writes text that is wrapped only on a terminal, so that scripts find it in one line.
func (t *terminal) writeHeading(text string, attributes ...color.Attribute) {
	if t.width > 0 {
		text = wrapWords(text, "", "", t.width)
	}
	t.writeLine(text, attributes...)
}

// writeParagraph writes wrapped text, with first and indent as in wrapWords.
func (t *terminal) writeParagraph(text, first, indent string) {
	width := min(cmp.Or(t.width, fileTextWidth), maxTextWidth)
	t.writeLine(wrapWords(text, first, indent, width))
}

// wrapWords breaks text into lines. The first line starts with first, and the others with indent.
func wrapWords(text, first, indent string, width int) string {
	var words []string
	for word := range strings.FieldsSeq(text) {
		if len(words) > 0 && continuation.MatchString(word) {
			words[len(words)-1] += " " + word
		} else {
			words = append(words, word)
		}
	}
	var lines []string
	line := first
	for i, word := range words {
		switch {
		case i == 0:
			line += word
		case texttable.Width(line+" "+word) > width:
			lines = append(lines, line)
			line = indent + word
		default:
			line += " " + word
		}
	}
	return strings.Join(append(lines, line), "\n")
}
