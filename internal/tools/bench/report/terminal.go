package report

import (
	"fmt"
	"io"
	"regexp"
	"strings"
	"unicode/utf8"

	"cartwheel/internal/tools/bench/result"
)

// The attributes of the terminal.
const (
	bold  = "\x1b[1m"
	red   = "\x1b[31m"
	reset = "\x1b[0m"
)

// textWidth is the column at which sentences are wrapped.
const textWidth = 100

// Table writes a run for a terminal: a table with one line for each configuration, a table of the faults if there were
// any, and the conclusion. With color, headings are bold and configurations with errors are red. Names in the run cannot
// change the terminal's state. It returns the error of w.
func Table(w io.Writer, run *result.Run, color bool) error {
	t := terminal{color: color}
	if len(run.Cells) == 0 {
		t.line("No configuration was measured.", "")
	} else {
		t.run(run)
	}
	if _, err := io.WriteString(w, t.String()); err != nil {
		return fmt.Errorf("write table: %w", err)
	}
	return nil
}

// terminal collects the lines of the output.
type terminal struct {
	strings.Builder
	color bool
}

func (t *terminal) run(run *result.Run) {
	t.paragraph(setting(run), "", "")
	t.line("", "")
	t.table(summary(run), func(row int) bool { return op(&run.Cells[row], all).Failed() > 0 })
	for _, note := range notes(run) {
		t.paragraph(note, "", "")
	}
	if faults := faultTable(run); len(faults.Rows) > 0 {
		t.line("", "")
		t.table(faults, func(int) bool { return false })
		t.paragraph(faultNote(run), "", "")
	}
	t.line("", "")
	t.line("Conclusion", bold)
	for _, f := range Conclude(run).Findings {
		t.paragraph(f.Text, "- ", "  ")
		for _, item := range f.Items {
			t.paragraph(item, "  - ", "    ")
		}
	}
}

func (t *terminal) line(text, attribute string) {
	if t.color && attribute != "" {
		text = attribute + text + reset
	}
	t.WriteString(text + "\n")
}

// table writes aligned columns. Rows for which failed is true are red.
func (t *terminal) table(of table, failed func(row int) bool) {
	widths := make([]int, len(of.Head))
	for _, row := range append([][]string{of.Head}, of.Rows...) {
		for i, text := range row {
			widths[i] = max(widths[i], utf8.RuneCountInString(text))
		}
	}
	aligned := func(row []string) string {
		fields := make([]string, len(row))
		for i, text := range row {
			pad := strings.Repeat(" ", widths[i]-utf8.RuneCountInString(text))
			if fields[i] = text + pad; of.Numeric(i) {
				fields[i] = pad + text
			}
		}
		return strings.TrimRight(strings.Join(fields, "  "), " ")
	}
	t.line(aligned(of.Head), bold)
	for i, row := range of.Rows {
		attribute := ""
		if failed(i) {
			attribute = red
		}
		t.line(aligned(row), attribute)
	}
}

// continuation matches a word that belongs to the one before it: a part of a configuration's name, or a unit.
var continuation = regexp.MustCompile(`^(?:(?:R|W|PR|PW|DW)=|(?:strict|default|µs|ms|s)\b)`)

// paragraph writes wrapped text. Its first line begins with first, and the others with indent.
func (t *terminal) paragraph(text, first, indent string) {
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
			t.line(line, "")
			line = indent + word
		default:
			line += " " + word
		}
	}
	t.line(line, "")
}
