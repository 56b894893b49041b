package output

import (
	"context"
	"io"
	"time"

	"github.com/schollz/progressbar/v3"

	"cartwheel/internal/base/concurrent"
	"cartwheel/internal/base/timeutil"
)

const (
	barInterval = 200 * time.Millisecond
	// LineInterval is the time between progress lines if the output is not a terminal.
	LineInterval = 5 * time.Second
)

// ShowProgress polls progress and displays the result until stop is called. If w is a terminal, it
// calls bar once to create a progress bar, and updates that bar. Otherwise it prints a line every
// LineInterval. stop waits for the last update and clears the bar.
func ShowProgress[T any](w io.Writer, line func(T) string, bar func() (show func(T), finish func()), progress func() T) (stop func()) {
	show := func(p T) { Warn(w, "%s", line(p)) }
	finish, interval := func() {}, LineInterval
	if IsTerminal(w) {
		show, finish = bar()
		interval = barInterval
	}
	return concurrent.Start(context.Background(), func(ctx context.Context) {
		for timeutil.Sleep(ctx, interval) == nil {
			show(progress())
		}
		finish()
	})
}

// ShowTextProgress is like ShowProgress for a job without a known total. It displays the result of
// text next to a spinner.
func ShowTextProgress(w io.Writer, text func() string) (stop func()) {
	return ShowProgress(w, func(s string) string { return s }, func() (func(string), func()) { return newSpinner(w) }, text)
}

// newSpinner returns the functions that update and clear a spinner. The library neither shortens a
// line nor erases the rows of a wrapped line, so show fits its text to the terminal.
func newSpinner(w io.Writer) (show func(text string), finish func()) {
	const frameColumns = len("|   [99h59m59s] ")

	bar := NewBar(w, -1)
	show = func(text string) { bar.Describe(elideMiddle(text, TerminalWidth(w)-frameColumns)) }
	return show, func() { _ = bar.Clear() }
}

// elideMiddle shortens a text to limit characters, or to the ellipsis if the limit is smaller.
func elideMiddle(text string, limit int) string {
	const ellipsis = "..."

	runes := []rune(text)
	if len(runes) <= limit {
		return text
	}

	kept := max(0, limit-len(ellipsis)) / 2
	return string(runes[:kept]) + ellipsis + string(runes[len(runes)-kept:])
}

// WarnAboveProgress is like [Warn], but first erases the progress display on a terminal.
func WarnAboveProgress(w io.Writer, format string, args ...any) {
	if IsTerminal(w) {
		_, _ = io.WriteString(Unescaped(w), "\r\x1b[K") // Like Warn, this has nowhere to report an error.
	}
	Warn(w, format, args...)
}

// NewBar returns a progress bar that clears itself when it reaches total. A total of -1 gives a spinner.
func NewBar(w io.Writer, total int64, options ...progressbar.Option) *progressbar.ProgressBar {
	options = append(options, progressbar.OptionSetWriter(w), progressbar.OptionClearOnFinish(),
		progressbar.OptionSetSpinnerChangeInterval(0)) // otherwise the bar starts its own goroutine
	return progressbar.NewOptions64(total, options...)
}
