package bulkcmd

import (
	"fmt"
	"io"
	"time"

	"github.com/schollz/progressbar/v3"

	"cartwheel/internal/cli/errmsg"
	"cartwheel/internal/cli/output"
	"cartwheel/internal/tools/bulk"
)

// counts are the progress of a load in words.
type counts bulk.Loaded

// maxWaiting is how many characters of an error stand beside the bar, which has one line.
const maxWaiting = 40

// showProgress shows the progress of a load on w until the returned function is called. The size
// of the input is -1 when it is unknown.
func showProgress(w io.Writer, size int64, progress func() counts) (stop func()) {
	return output.ShowProgress(w, plainLines(w, size), func() (func(counts), func()) { return progressBar(w, size) }, progress)
}

func plainLines(w io.Writer, size int64) func(counts) {
	return func(c counts) { output.Warn(w, "%s", c.line(size)) }
}

// progressBar draws a bar over the bytes of the input. A bar that cannot be drawn is no reason
// to end a load, so its errors are dropped.
func progressBar(w io.Writer, size int64) (show func(counts), finish func()) {
	bar := progressbar.NewOptions64(size,
		progressbar.OptionSetWriter(w),
		progressbar.OptionSetWidth(30),
		progressbar.OptionSetPredictTime(true),
		progressbar.OptionShowBytes(true),
		progressbar.OptionSetSpinnerChangeInterval(0), // or it starts a goroutine of its own
		progressbar.OptionClearOnFinish(),
	)
	show = func(c counts) {
		bar.Describe(fmt.Sprintf("%s%.*s", c.summary(), len(waiting)+maxWaiting, c.trouble()))
		if c.Stored > 0 { // or the bar would guess the time left from lines that wait
			_ = bar.Set64(c.Bytes)
		}
	}
	return show, func() { _ = bar.Clear() }
}

// rate returns the lines stored per second.
func (c counts) rate() float64 {
	if c.Took <= 0 {
		return 0
	}
	return float64(c.Stored) / c.Took.Seconds()
}

// pace says how long it took and how fast it was.
func (c counts) pace() string {
	return fmt.Sprintf("%v, %.0f lines/s", c.Took.Round(10*time.Millisecond), c.rate())
}

// summary says what was done, with the rate once there is one.
func (c counts) summary() string {
	s := fmt.Sprintf("%d stored, %d failed", c.Stored, c.Failed)
	if c.Stored == 0 {
		return s
	}
	return fmt.Sprintf("%s, %.0f lines/s", s, c.rate())
}

const waiting = ", retrying: "

// trouble says what lines wait for, if any do.
func (c counts) trouble() string {
	if c.Waiting == nil {
		return ""
	}
	return waiting + errmsg.Brief(c.Waiting)
}

// line is the progress in one line, with the time left when the size is known. Before anything
// was stored the time left is not known: what was read only waits.
func (c counts) line(size int64) string {
	if size <= 0 || c.Bytes <= 0 || c.Stored == 0 {
		return c.summary() + c.trouble()
	}
	left := time.Duration(float64(c.Took) * float64(size-c.Bytes) / float64(c.Bytes))
	return fmt.Sprintf("%s, %d%%, about %v left%s", c.summary(), 100*c.Bytes/size, left.Round(time.Second), c.trouble())
}
