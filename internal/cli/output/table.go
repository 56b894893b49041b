package output

import (
	"io"
	"strings"
	"unicode/utf8"

	"github.com/fatih/color"
)

// Palette holds the colours for one output. On anything but a terminal, or when NO_COLOR is
// set, they change nothing.
type Palette struct{ Head, Good, Warn, Bad *color.Color }

func NewPalette(w io.Writer) Palette { return MakePalette(UseColour(w)) }

func MakePalette(on bool) Palette {
	paint := func(a ...color.Attribute) *color.Color {
		c := color.New(a...)
		if c.DisableColor(); on {
			c.EnableColor()
		}
		return c
	}
	return Palette{Head: paint(color.Bold), Good: paint(color.FgGreen), Warn: paint(color.FgYellow), Bad: paint(color.FgRed, color.Bold)}
}

// Cell is one field of a table; paint may be nil.
type Cell struct {
	Text   string
	Colour *color.Color
}

// Cells makes a row without colours.
func Cells(texts ...string) []Cell {
	row := make([]Cell, len(texts))
	for i, t := range texts {
		row[i].Text = t
	}
	return row
}

// AppendTable appends rows with aligned columns. Widths are counted before colours are added,
// whose codes have no width.
func AppendTable(b *strings.Builder, rows [][]Cell) {
	var widths []int
	for _, row := range rows {
		for i, c := range row {
			if i == len(widths) {
				widths = append(widths, 0)
			}
			widths[i] = max(widths[i], utf8.RuneCountInString(Printable(c.Text)))
		}
	}
	for _, row := range rows {
		for i, c := range row {
			text := Printable(c.Text)
			pad := strings.Repeat(" ", widths[i]-utf8.RuneCountInString(text)+2)
			if i == len(row)-1 {
				pad = ""
			}
			if c.Colour != nil {
				text = c.Colour.Sprint(text)
			}
			b.WriteString(text + pad)
		}
		b.WriteByte('\n')
	}
}

func HeaderCells(p Palette, texts ...string) []Cell {
	head := Cells(texts...)
	for i := range head {
		head[i].Colour = p.Head
	}
	return head
}
