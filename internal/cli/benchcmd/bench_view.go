package benchcmd

import (
	"bytes"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/schollz/progressbar/v3"

	"cartwheel/internal/cli/output"
	"cartwheel/internal/tools/bench"
	reports "cartwheel/internal/tools/bench/report"
)

// showBenchProgress displays the progress of a benchmark on w until stop is called.
func showBenchProgress(w io.Writer, progress func() bench.Progress) (stop func()) {
	line := func(p bench.Progress) string { return formatBenchProgress(p, true) }
	return output.ShowProgress(w, line, func() (func(bench.Progress), func()) {
		return newBenchBar(w, func() int { return output.TerminalWidth(w) })
	}, progress)
}

// newBenchBar returns the functions that update and clear a progress bar. The bar covers the
// initial writing of the keys, and then all configurations. It stays within one line of the given
// width, because a wrapped line could not be cleared. Drawing errors are ignored.
func newBenchBar(w io.Writer, width func() int) (show func(bench.Progress), finish func()) {
	const (
		steps  = 1000
		barLen = 10
		// These columns hold the bar, its borders, the percentage and spaces. The last column stays
		// empty.
		reserved = barLen + 12
	)
	// The library redraws on every change. Buffer its output, so that only the last drawing of each
	// update reaches the terminal.
	var drawn bytes.Buffer
	bar := output.NewBar(&drawn, steps,
		progressbar.OptionSetWidth(barLen),
		progressbar.OptionShowDescriptionAtLineEnd(),
		progressbar.OptionUseANSICodes(true),    // clears the rest of the line, whatever its previous width
		progressbar.OptionSetPredictTime(false), // the benchmark has a better estimate
		progressbar.OptionSetElapsedTime(false),
	)
	show = func(p bench.Progress) {
		_ = bar.Set64(min(int64(steps*benchFractionDone(p)), steps-1)) // a full bar would clear itself
		drawn.Reset()
		bar.Describe(truncate(output.Printable(formatBenchProgress(p, false)), width()-reserved))
		_, _ = w.Write(drawn.Bytes())
	}
	return show, func() {
		drawn.Reset()
		_ = bar.Clear()
		_, _ = w.Write(drawn.Bytes())
	}
}

// truncate shortens line to at most n characters, including a final ellipsis.
func truncate(line string, n int) string {
	if runes := []rune(line); len(runes) > n {
		return string(runes[:max(n-1, 0)]) + "…"
	}
	return line
}

// benchFractionDone returns the completed fraction, from 0 to 1, of the initial writes or otherwise
// of the whole run.
func benchFractionDone(p bench.Progress) float64 {
	if p.Keys > 0 {
		return float64(p.Filled) / float64(p.Keys)
	}
	return p.Share
}

// formatBenchProgress describes the progress in one line. Set withPercent if no bar shows the
// percentage.
func formatBenchProgress(p bench.Progress, withPercent bool) string {
	if p.Keys > 0 {
		return fmt.Sprintf("%s: %d of %d", p.Phase, p.Filled, p.Keys)
	}
	if p.Cell == 0 {
		return p.Phase
	}
	words := []string{fmt.Sprintf("%s (%d of %d), %s", p.Name, p.Cell, p.Cells, p.Phase)}
	if p.Fault != "" {
		words[0] += " during " + p.Fault // placed early, because a narrow terminal truncates the line
	}
	if p.Ops+p.Errors > 0 {
		words[0] += fmt.Sprintf(": %.0f/s", p.Rate)
		words = append(words, "p50 "+reports.FormatDuration(p.P50), "p99 "+reports.FormatDuration(p.P99), output.Plural(p.Errors, "error"))
	}
	if withPercent {
		words = append(words, fmt.Sprintf("%.0f%%", 100*p.Share))
	}
	if left := p.Left.Round(time.Second); left > 0 {
		words = append(words, fmt.Sprintf("about %v left", left))
	}
	return strings.Join(words, ", ")
}
