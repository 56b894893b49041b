package output

import (
	"io"
	"strings"
	"unicode/utf8"

	"github.com/fatih/color"
)

// Palette holds the colours for table headers and for good, warning and bad states. If colours are
// disabled, they leave text unchanged.
type Palette struct{ Head, Good, Warn, Bad *color.Color }

// NewPalette returns the palette for w, which has colours only if UseColour(w) is true.
func NewPalette(w io.Writer) Palette { return MakePalette(UseColour(w)) }

// MakePalette returns a palette with colours enabled or disabled.
func MakePalette(on bool) Palette {
	newColour := func(a ...color.Attribute) *color.Color {
		c := color.New(a...)
		if c.DisableColor(); on {
			c.EnableColor()
		}
		return c
	}
	return Palette{Head: newColour(color.Bold), Good: newColour(color.FgGreen), Warn: newColour(color.FgYellow), Bad: newColour(color.FgRed, color.Bold)}
}

// Cell is one field of a table. Colour may be nil.
type Cell struct {
	Text   string
	Colour *color.Color
}

// Cells returns a table row without colours.
func Cells(texts ...string) []Cell {
	row := make([]Cell, len(texts))
	for i, t := range texts {
		row[i].Text = t
	}
	return row
}

// AppendTable writes rows to b in aligned columns, and escapes each cell with Printable. It
// measures the widths before it adds colours, because colour codes take no space.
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

// HeaderCells returns a table row in the header colour.
func HeaderCells(p Palette, texts ...string) []Cell {
	head := Cells(texts...)
	for i := range head {
		head[i].Colour = p.Head
	}
	return head
}
