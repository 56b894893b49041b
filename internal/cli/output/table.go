package output

import (
	"io"
	"strings"

	"github.com/fatih/color"

	"cartwheel/internal/base/texttable"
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

// AppendTable writes rows to b in aligned columns, and escapes each cell with Printable.
func AppendTable(b *strings.Builder, rows [][]Cell) {
	texts := make([][]string, len(rows))
	for i, row := range rows {
		for _, c := range row {
			text := Printable(c.Text)
			if c.Colour != nil {
				text = c.Colour.Sprint(text)
			}
			texts[i] = append(texts[i], text)
		}
	}

	for _, line := range texttable.Lines(texts) {
		b.WriteString(line + "\n")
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
