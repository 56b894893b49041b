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

// loadProgress adds formatting methods to the counters of a load.
type loadProgress bulk.LoadProgress

// maxRetryErrorLen limits the characters of an error next to the progress bar, which must fit on
// one line.
const maxRetryErrorLen = 40

// showLoadProgress displays the progress of a load on w until stop is called. size is the size of
// the input in bytes, or -1 if it is unknown. Each line of a log ends with lineSuffix.
func showLoadProgress(w io.Writer, size int64, progress func() loadProgress, lineSuffix func() string) (stop func()) {
	line := func(c loadProgress) string { return c.formatLine(size) + lineSuffix() }
	return output.ShowProgress(w, line, func() (func(loadProgress), func()) { return newLoadBar(w, size) }, progress)
}

// newLoadBar returns the functions that update and clear a progress bar over the bytes of the
// input. Drawing errors are ignored, because they must not stop the load.
func newLoadBar(w io.Writer, size int64) (show func(loadProgress), finish func()) {
	bar := output.NewBar(w, size,
		progressbar.OptionSetWidth(30),
		progressbar.OptionSetPredictTime(true),
		progressbar.OptionShowBytes(true),
	)
	show = func(c loadProgress) {
		bar.Describe(fmt.Sprintf("%s%.*s", c.summary(), len(retryPrefix)+maxRetryErrorLen, c.retrySuffix()))
		// Until a record is stored, the bytes read are only queued, and would give a wrong estimate
		// of the remaining time.
		if c.Stored > 0 {
			if remaining := size - c.SkippedBytes; size > 0 && remaining > 0 && bar.GetMax64() != remaining {
				bar.ChangeMax64(remaining)
			}
			_ = bar.Set64(c.Bytes - c.SkippedBytes)
		}
	}
	return show, func() { _ = bar.Clear() }
}

func (c loadProgress) linesPerSecond() float64 {
	if c.Elapsed <= 0 {
		return 0
	}
	return float64(c.Stored) / c.Elapsed.Seconds()
}

// formatSpeed returns the elapsed time and the rate.
func (c loadProgress) formatSpeed() string {
	return fmt.Sprintf("%v, %.0f lines/s", c.Elapsed.Round(10*time.Millisecond), c.linesPerSecond())
}

// summary returns the numbers of stored and failed records, and the rate once a record has been
// stored.
func (c loadProgress) summary() string {
	if c.Skipping {
		return fmt.Sprintf("%d records skipped so far", c.Read)
	}

	s := fmt.Sprintf("%d stored, %d failed", c.Stored, c.Failed)
	if c.Stored == 0 {
		return s
	}
	return fmt.Sprintf("%s, %.0f lines/s", s, c.linesPerSecond())
}

const retryPrefix = ", retrying: "

// retrySuffix returns the end of a progress line that names the error being retried, or "" if there
// is none.
func (c loadProgress) retrySuffix() string {
	if c.Retrying == nil {
		return ""
	}
	return retryPrefix + errmsg.Brief(c.Retrying)
}

// formatLine describes the progress in one line. It estimates the remaining time if the input's
// size is known and a record has been stored; before that, the bytes read are only queued.
func (c loadProgress) formatLine(size int64) string {
	if size <= 0 || c.Bytes <= c.SkippedBytes || c.Stored == 0 {
		return c.summary() + c.retrySuffix()
	}
	left := time.Duration(float64(c.Elapsed) * float64(size-c.Bytes) / float64(c.Bytes-c.SkippedBytes))
	return fmt.Sprintf("%s, %d%%, about %v left%s", c.summary(), 100*c.Bytes/size, left.Round(time.Second), c.retrySuffix())
}
