package output

import (
	"fmt"
	"time"
)

// Estimator predicts the remaining time of one job from its rate. The rate counts from the first
// progress that the Estimator sees, so work that a resumed job has skipped does not distort it. The
// zero value is ready for use. It is not safe for concurrent use.
type Estimator struct {
	start     time.Time
	startDone int64
}

// Suffix returns the end of a progress line, such as ", 12%, about 3m20s left". It omits whatever
// is not known yet. total is 0 or less if it is unknown.
func (e *Estimator) Suffix(done, total int64) string {
	if total <= 0 || done <= 0 {
		return ""
	}
	return fmt.Sprintf(", %d%%%s", 100*min(done, total)/total, e.TimeLeft(done, total))
}

// TimeLeft is like Suffix without the percentage, which a progress bar shows by itself.
func (e *Estimator) TimeLeft(done, total int64) string {
	if total <= 0 || done <= 0 {
		return ""
	}
	done = min(done, total)

	if e.start.IsZero() || done < e.startDone {
		e.start, e.startDone = time.Now(), done
	}

	elapsed, progress := time.Since(e.start), done-e.startDone
	if progress == 0 || elapsed < time.Second {
		return ""
	}

	left := time.Duration(float64(elapsed) * float64(total-done) / float64(progress))
	return fmt.Sprintf(", about %v left", left.Round(time.Second))
}
