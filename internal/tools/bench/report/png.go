package report

import (
	"bytes"
	"fmt"
	"image"
	"image/color"
	"image/draw"
	"image/png"
	"math"
	"os"
	"path/filepath"

	"cartwheel/internal/tools/bench/result"

	"golang.org/x/image/font"
	"golang.org/x/image/font/gofont/gobold"
	"golang.org/x/image/font/gofont/goregular"
	"golang.org/x/image/font/opentype"
	"golang.org/x/image/math/fixed"
	"golang.org/x/image/vector"
)

// PNG writes each chart of the page as a PNG file into dir, and returns the paths section by
// section. It creates dir if necessary, and replaces existing files of the same names.
func PNG(dir string, run *result.Run) ([]string, error) {
	if err := os.MkdirAll(dir, 0o777); err != nil {
		return nil, fmt.Errorf("create the directory for --png: %w", err)
	}
	var files []string
	for _, c := range allCharts(run) {
		picture, err := c.layOut(c.fullWidth()).toPNG()
		if err != nil {
			return files, fmt.Errorf("draw picture %s: %w", c.ID, err)
		}
		file := filepath.Join(dir, c.ID+".png")
		if err := os.WriteFile(file, picture, 0o644); err != nil {
			return files, fmt.Errorf("write picture: %w", err)
		}
		files = append(files, file)
	}
	return files, nil
}

// allCharts returns all charts of the page, section by section.
func allCharts(run *result.Run) (list []chart) {
	if c, ok := tradeOffChart(run); ok {
		list = append(list, c)
	}
	for _, s := range buildSections(run) {
		list = append(list, s.Charts...)
	}

	if run.Unfinished != "" { // A picture is seen without the page's warning.
		for i := range list {
			list[i].title += " (unfinished run)"
		}
	}
	return list
}

const (
	pixelRatio = 2  // image pixels per CSS pixel, for high-density screens
	margin     = 12 // around the image, in CSS pixels
)

// canvas is an image that is being rasterized, with a cache of font faces.
type canvas struct {
	image *image.RGBA
	faces map[string]font.Face
}

// toPNG rasterizes the drawing and returns the content of a PNG file.
func (d *drawing) toPNG() ([]byte, error) {
	size := image.Rect(0, 0, int((d.width+2*margin)*pixelRatio), int((d.height+2*margin)*pixelRatio))
	c := canvas{image.NewRGBA(size), map[string]font.Face{}}
	draw.Draw(c.image, size, paperColor.uniformImage(), image.Point{}, draw.Src)
	for _, s := range d.shapes {
		points := make([]point, len(s.points))
		for i, p := range s.points {
			points[i] = point{(p.x + margin) * pixelRatio, (p.y + margin) * pixelRatio}
		}
		switch {
		case s.text != "":
			if err := c.drawText(s, points[0]); err != nil {
				return nil, err
			}
		case s.width == 0:
			c.fillPolygons(s.color, [][]point{points})
		default:
			c.fillPolygons(s.color, strokePolygons(points, s.width*pixelRatio/2, s.dash))
		}
	}
	var b bytes.Buffer
	err := png.Encode(&b, c.image)
	return b.Bytes(), err
}

// uniformImage returns an image that is filled with the colour's light value, as a source for
// drawing.
func (r themeColor) uniformImage() image.Image {
	return image.NewUniform(color.RGBA{uint8(r.light >> 16), uint8(r.light >> 8), uint8(r.light), 0xff})
}

// fillPolygons fills the union of the polygons. All polygons must have the same winding direction,
// or their overlaps would cancel out.
func (c canvas) fillPolygons(r themeColor, polygons [][]point) {
	low, high := point{math.Inf(1), math.Inf(1)}, point{math.Inf(-1), math.Inf(-1)}
	for _, area := range polygons {
		for _, p := range area {
			low, high = point{min(low.x, p.x), min(low.y, p.y)}, point{max(high.x, p.x), max(high.y, p.y)}
		}
	}
	// Rasterize only the bounding box, because the whole image takes a hundred times as long.
	part := image.Rect(int(low.x)-1, int(low.y)-1, int(high.x)+2, int(high.y)+2)
	raster := vector.NewRasterizer(part.Dx(), part.Dy())
	for _, area := range polygons {
		for i, p := range area {
			x, y := float32(p.x-float64(part.Min.X)), float32(p.y-float64(part.Min.Y))
			if i == 0 {
				raster.MoveTo(x, y)
			} else {
				raster.LineTo(x, y)
			}
		}
		raster.ClosePath()
	}
	raster.Draw(c.image, part, r.uniformImage(), image.Point{})
}

// strokePolygons returns polygons that cover a line through points, with a width of twice the
// radius and an optional dash pattern. A solid line has round joins and caps.
func strokePolygons(points []point, radius float64, dash []float64) (polygons [][]point) {
	consumed := 0.0 // length already used of the current dash or gap
	dashIndex := 0
	for i, p := range points {
		if len(dash) == 0 {
			var disc []point
			for corner := range 8 {
				sin, cos := math.Sincos(math.Pi / 4 * float64(corner))
				disc = append(disc, point{p.x + radius*cos, p.y + radius*sin})
			}
			polygons = append(polygons, disc)
		}
		if i == 0 {
			continue
		}
		from := points[i-1]
		length := math.Hypot(p.x-from.x, p.y-from.y)
		for done := 0.0; done < length; {
			step, drawn := length-done, true
			if len(dash) > 0 {
				left := dash[dashIndex%len(dash)]*pixelRatio - consumed
				step, drawn = min(step, left), dashIndex%2 == 0
				if consumed += step; step == left {
					dashIndex, consumed = dashIndex+1, 0
				}
			}
			if drawn {
				ux, uy := (p.x-from.x)/length, (p.y-from.y)/length
				a, b := point{from.x + ux*done, from.y + uy*done}, point{from.x + ux*(done+step), from.y + uy*(done+step)}
				nx, ny := -uy*radius, ux*radius
				polygons = append(polygons, []point{{a.x - nx, a.y - ny}, {b.x - nx, b.y - ny}, {b.x + nx, b.y + ny}, {a.x + nx, a.y + ny}})
			}
			done += step
		}
	}
	return polygons
}

// drawText draws a text shape in the Go fonts, which are compiled into the binary.
func (c canvas) drawText(s shape, at point) error {
	name := fmt.Sprint(s.size, s.bold)
	if c.faces[name] == nil {
		source := goregular.TTF
		if s.bold {
			source = gobold.TTF
		}
		parsed, err := opentype.Parse(source)
		if err != nil {
			return err
		}
		if c.faces[name], err = opentype.NewFace(parsed, &opentype.FaceOptions{Size: s.size * pixelRatio, DPI: 72}); err != nil {
			return err
		}
	}
	pen := font.Drawer{Dst: c.image, Src: s.color.uniformImage(), Face: c.faces[name]}
	left := at.x - s.anchor*float64(pen.MeasureString(s.text))/64
	if s.halo {
		width, size := float64(pen.MeasureString(s.text))/64, s.size*pixelRatio
		c.fillPolygons(paperColor, [][]point{{{left, at.y - size*0.8}, {left + width, at.y - size*0.8}, {left + width, at.y + size*0.2}, {left, at.y + size*0.2}}})
	}
	pen.Dot = fixed.Point26_6{X: fixed.Int26_6(left * 64), Y: fixed.Int26_6(at.y * 64)}
	pen.DrawString(s.text)
	return nil
}
