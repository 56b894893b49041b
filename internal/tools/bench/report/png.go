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

// PNG writes every chart of the page as a picture into dir, which it makes if need be, and returns
// the paths in the order of the page. Pictures of the same names are replaced.
func PNG(dir string, run *result.Run) ([]string, error) {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return nil, fmt.Errorf("make directory for pictures: %w", err)
	}
	var files []string
	for _, c := range charts(run) {
		picture, err := c.paint(c.fullWidth()).pixels()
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

// charts returns all charts of the page, in its order.
func charts(run *result.Run) (list []chart) {
	if c, ok := tradeOffChart(run); ok {
		list = append(list, c)
	}
	for _, s := range sections(run) {
		list = append(list, s.Charts...)
	}
	return list
}

const (
	density = 2  // pixels of a picture for one of the page, for screens that have so many
	margin  = 12 // around a picture, in pixels of the page
)

// canvas is a picture that is being made.
type canvas struct {
	image *image.RGBA
	faces map[string]font.Face
}

// pixels returns the drawing as a PNG.
func (d *drawing) pixels() ([]byte, error) {
	size := image.Rect(0, 0, int((d.wide+2*margin)*density), int((d.high+2*margin)*density))
	c := canvas{image.NewRGBA(size), map[string]font.Face{}}
	draw.Draw(c.image, size, paper.paint(), image.Point{}, draw.Src)
	for _, s := range d.shapes {
		points := make([]point, len(s.points))
		for i, p := range s.points {
			points[i] = point{(p.x + margin) * density, (p.y + margin) * density}
		}
		switch {
		case s.text != "":
			if err := c.write(s, points[0]); err != nil {
				return nil, err
			}
		case s.width == 0:
			c.fill(s.color, [][]point{points})
		default:
			c.fill(s.color, outline(points, s.width*density/2, s.dash))
		}
	}
	var b bytes.Buffer
	err := png.Encode(&b, c.image)
	return b.Bytes(), err
}

func (r role) paint() image.Image {
	return image.NewUniform(color.RGBA{uint8(r.light >> 16), uint8(r.light >> 8), uint8(r.light), 0xff})
}

// fill draws areas, all of which turn the same way, as one.
func (c canvas) fill(r role, areas [][]point) {
	low, high := point{math.Inf(1), math.Inf(1)}, point{math.Inf(-1), math.Inf(-1)}
	for _, area := range areas {
		for _, p := range area {
			low, high = point{min(low.x, p.x), min(low.y, p.y)}, point{max(high.x, p.x), max(high.y, p.y)}
		}
	}
	// Only the part that changes: a whole picture takes a hundred times as long.
	part := image.Rect(int(low.x)-1, int(low.y)-1, int(high.x)+2, int(high.y)+2)
	raster := vector.NewRasterizer(part.Dx(), part.Dy())
	for _, area := range areas {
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
	raster.Draw(c.image, part, r.paint(), image.Point{})
}

// outline returns the areas that a line of twice the radius covers. One without dashes has round
// corners and ends.
func outline(points []point, radius float64, dash []float64) (areas [][]point) {
	gone := 0.0 // of the present dash or gap
	at := 0
	for i, p := range points {
		if len(dash) == 0 {
			var disc []point
			for corner := range 8 {
				sin, cos := math.Sincos(math.Pi / 4 * float64(corner))
				disc = append(disc, point{p.x + radius*cos, p.y + radius*sin})
			}
			areas = append(areas, disc)
		}
		if i == 0 {
			continue
		}
		from := points[i-1]
		length := math.Hypot(p.x-from.x, p.y-from.y)
		for done := 0.0; done < length; {
			step, drawn := length-done, true
			if len(dash) > 0 {
				left := dash[at%len(dash)]*density - gone
				step, drawn = min(step, left), at%2 == 0
				if gone += step; step == left {
					at, gone = at+1, 0
				}
			}
			if drawn {
				ux, uy := (p.x-from.x)/length, (p.y-from.y)/length
				a, b := point{from.x + ux*done, from.y + uy*done}, point{from.x + ux*(done+step), from.y + uy*(done+step)}
				nx, ny := -uy*radius, ux*radius
				areas = append(areas, []point{{a.x - nx, a.y - ny}, {b.x - nx, b.y - ny}, {b.x + nx, b.y + ny}, {a.x + nx, a.y + ny}})
			}
			done += step
		}
	}
	return areas
}

// write draws a text in the Go fonts, which come with the program.
func (c canvas) write(s shape, at point) error {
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
		if c.faces[name], err = opentype.NewFace(parsed, &opentype.FaceOptions{Size: s.size * density, DPI: 72}); err != nil {
			return err
		}
	}
	pen := font.Drawer{Dst: c.image, Src: s.color.paint(), Face: c.faces[name]}
	left := at.x - s.anchor*float64(pen.MeasureString(s.text))/64
	if s.halo {
		width, size := float64(pen.MeasureString(s.text))/64, s.size*density
		c.fill(paper, [][]point{{{left, at.y - size*0.8}, {left + width, at.y - size*0.8}, {left + width, at.y + size*0.2}, {left, at.y + size*0.2}}})
	}
	pen.Dot = fixed.Point26_6{X: fixed.Int26_6(left * 64), Y: fixed.Int26_6(at.y * 64)}
	pen.DrawString(s.text)
	return nil
}
