package report

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"cartwheel/internal/tools/bench/result"
)

func TestFormats(t *testing.T) {
	for _, c := range []struct{ got, want string }{
		{formatMicros(0), "0 µs"}, {formatMicros(0.456), "0.456 µs"}, {formatMicros(12.34), "12.3 µs"}, {formatMicros(999.4), "999 µs"}, {formatMicros(999.6), "1.00 ms"},
		{formatMicros(13_000), "13.0 ms"}, {formatMicros(1e6), "1.00 s"}, {formatMicros(90e6), "90.0 s"}, {formatMicros(math.NaN()), dash}, {formatMicros(-1), dash},
		{tickMicros(1000), "1 ms"}, {tickMicros(2500), "2.5 ms"}, {formatCompact(27_031), "27k"}, {formatCompact(999.96), "1k"}, {formatCompact(1.5e6), "1.5M"},
		{formatBytes(1024), "1.0 KiB"}, {formatBytes(34359738368), "32 GiB"}, {formatCount(1234567), "1,234,567"}, {formatCount(-1234), "-1,234"}, {formatCount(999), "999"},
		{formatPercent(1), "100%"}, {formatPercent(0.99999), ">99.99%"}, {formatPercent(0.9755), "97.55%"}, {formatPercent(0.5), "50%"}, {formatPercent(-1), dash}, {formatPercent(1.1), dash},
		{formatRatio(7, 17), "41%"}, {formatRatio(17, 17), "100%"}, {formatRatio(0, 17), "0%"}, {formatRatio(998, 999), ">99%"}, {formatRatio(1, 999), "<1%"}, {formatRatio(994, 999), "99%"},
		{formatRatio(1953, 2000), "97.65%"}, {formatRatio(99_999, 100_000), ">99.99%"}, {formatRatio(0, 0), dash}, {formatRatio(3, 2), dash}, {formatShare(math.NaN(), 5), dash},
		{twoDigits(1.26), "1.3"}, {twoDigits(9.96), "10"}, {countText(0, 4812), "0 of 4,812"}, {countText(0, 99), "0 of 99 (too few)"},
		{countText(0, 0), "no samples"}, {joinNames([]string{"a", "b", "c"}), "a, b and c"}, {joinNames(strings.Split("abcdefgh", "")), "a, b, c, d, e, f and 2 more"},
		{FormatDuration(1260 * time.Microsecond), "1.26 ms"}, {FormatDuration(0), dash}, {FormatDuration(999), "0.999 µs"},
		{formatRate(12.345), "12.3"}, {formatRate(49_460.4), "49,460"}, {truncate("abcdef", 4), "abc…"}, {truncate("ä\nö", 9), `ä\nö`},
	} {
		if c.got != c.want {
			t.Errorf("got %q, want %q", c.got, c.want)
		}
	}
}

// Only a complete grid of R and W, with all other settings equal, counts as a matrix.
func TestFindMatrices(t *testing.T) {
	complete := func() []result.Cell { return slices.Clone(sampleRun().Cells) }
	other := complete()
	other[4].Levels.PR = "1"
	for _, c := range []struct {
		name        string
		cells       []result.Cell
		full, other int
	}{
		{"full", complete(), 1, 0},
		{"one is missing", complete()[:8], 0, 8},
		{"one with another PR", other, 0, 9},
		{"two of different N", append(complete(), largeRun().Cells[:25]...), 2, 0},
		{"a row", complete()[:3], 0, 3},
		{"none", nil, 0, 0},
	} {
		full, others := findMatrices(c.cells)
		if len(full) != c.full || len(others) != c.other {
			t.Errorf("%s: %d matrices and %d others, want %d and %d", c.name, len(full), len(others), c.full, c.other)
		}
	}
}

// Each border separates a configuration with R+W>N from a configuration with R+W<=N.
func TestOverlapBorders(t *testing.T) {
	for n := 2; n <= 7; n++ {
		var m matrix
		for i := range n * n {
			m.cells = append(m.cells, new(sampleCell(n, i/n+1, i%n+1)))
		}
		for i := 1; i <= n; i++ {
			m.rs, m.ws = append(m.rs, fmt.Sprint(i)), append(m.ws, fmt.Sprint(i))
		}
		lines := m.overlapBorders()
		for _, l := range lines {
			r, w := l[0].x+1, l[0].y+1 // the configuration above and to the right of the line's start
			before := r + w - 1        // R+W on the other side of the line
			if r+w <= float64(n) || before > float64(n) {
				t.Errorf("N=%d: a wrong border next to R=%v W=%v", n, r, w)
			}
		}
		if len(lines) != 2*(n-1) {
			t.Errorf("N=%d: %d lines, want %d", n, len(lines), 2*(n-1))
		}
	}
}

// About 95% of the intervals from repeated samples must contain the true probability.
func TestWilsonIntervalCoverage(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	for _, p := range []float64{0.5, 0.9, 0.99} {
		inside, draws := 0, 2000
		for range draws {
			hits := int64(0)
			for range 300 {
				if rng.Float64() < p {
					hits++
				}
			}
			if lo, hi := wilsonInterval(hits, 300); lo <= p && p <= hi {
				inside++
			}
		}
		if share := float64(inside) / float64(draws); share < 0.92 || share > 0.98 {
			t.Errorf("p=%v lies in %.3f of the intervals, want about 0.95", p, share)
		}
	}
	if lo, hi := wilsonInterval(100, 100); hi != 1 || lo < 0.95 || lo > 0.97 {
		t.Errorf("100 of 100: %v to %v", lo, hi)
	}
}

// For any range of data, an axis includes the data and has a moderate number of ticks.
func TestAxes(t *testing.T) {
	rng := rand.New(rand.NewPCG(3, 4))
	for range 2000 {
		lo := math.Pow(10, rng.Float64()*12-4)
		hi := lo * math.Pow(10, rng.Float64()*5)
		if a := logAxis(lo, hi, 5, tickMicros); a.lo > math.Log10(lo)+1e-9 || a.hi < math.Log10(hi)-1e-9 || len(a.ticks) < 2 || len(a.ticks) > 6 {
			t.Fatalf("logarithmic(%v, %v) is %+v", lo, hi, a)
		}
		if a := linearAxis(0, hi, 5, formatCompact); a.lo != 0 || a.hi < hi*0.999 || a.hi > hi*2.6 || len(a.ticks) < 2 || len(a.ticks) > 7 {
			t.Fatalf("linear(%v) is %+v", hi, a)
		}
		if lowest := rng.Float64(); linearAxis(lowest, 1, 5, tickPercent).hi != 1 {
			t.Fatalf("shares from %v on: %+v", lowest, linearAxis(lowest, 1, 5, tickPercent))
		}
	}
}
