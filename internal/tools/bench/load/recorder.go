package load

import (
	"math"
	"sync"
	"time"

	"github.com/HdrHistogram/hdrhistogram-go"

	"cartwheel/internal/tools/bench/result"
	"cartwheel/internal/tools/bench/workload"
)

// record is one finished operation. Its times are relative to the start of the run.
type record struct {
	kind           workload.Kind
	due, sent, end time.Duration
	status         string // "", notFound or siblings for a success, otherwise the kind of error
	isFirst        bool   // in an open loop, the operation is the first of its kind for a target
}

// These statuses of a read count as successes.
const (
	notFound = "not found"
	siblings = "siblings"
)

func (r record) succeeded() bool {
	return r.status == "" || r.status == notFound || r.status == siblings
}

// A client passes its records to the recorder in batches, which avoids contention on the recorder's
// lock. The client flushes a batch when it has batchSize records or is older than batchTime.
const (
	batchSize = 128
	batchTime = 50 * time.Millisecond
)

// maxMicros is the upper bound of the latency histograms. Longer latencies are recorded as this
// value.
const maxMicros = int64(time.Hour / time.Microsecond)

// clampedMicros rounds d to microseconds and clamps it to the range of the histograms, 1 to
// maxMicros.
func clampedMicros(d time.Duration) int64 {
	return min(max(int64((d+time.Microsecond/2)/time.Microsecond), 1), maxMicros)
}

// recorder aggregates the operations of all clients. It is safe for concurrent use.
type recorder struct {
	warmUp, length, interval time.Duration

	mu        sync.Mutex
	measured  *window
	baseline  *window        // nil without Config.Baseline
	intervals map[int]*tally // by intervalIndex of the time at which an operation finished
}

// tally holds the counts and the latency histogram of a set of operations.
type tally struct {
	succeeded, notFound, siblings int64
	completed                     float64 // the sum of window.completedShare
	errors                        map[string]int64
	latency                       *hdrhistogram.Histogram // microseconds, of successful operations only
}

// newTally returns an empty tally whose histogram keeps the given number of significant digits.
func newTally(digits int) *tally {
	return &tally{errors: map[string]int64{}, latency: hdrhistogram.New(1, maxMicros, digits)}
}

func newRecorder(c Config) *recorder {
	l := &recorder{warmUp: c.WarmUp, length: c.For, interval: c.Interval, intervals: map[int]*tally{}}
	l.measured = newWindow(c, c.For)
	if c.Baseline > 0 {
		l.baseline = newWindow(c, c.Baseline)
	}
	return l
}

// add counts one operation, and records its latency if it succeeded.
func (t *tally) add(r record) {
	if !r.succeeded() {
		t.errors[r.status]++
		return
	}

	_ = t.latency.RecordValue(clampedMicros(r.end - r.due)) // The value is within the histogram's range.
	t.succeeded++
	switch r.status {
	case notFound:
		t.notFound++
	case siblings:
		t.siblings++
	}
}

func (t *tally) merge(other *tally) {
	t.succeeded += other.succeeded
	t.notFound += other.notFound
	t.siblings += other.siblings
	t.completed += other.completed
	t.latency.Merge(other.latency)
	for kind, n := range other.errors {
		t.errors[kind] += n
	}
}

func (t *tally) errorCount() int64 { return result.Op{Errors: t.errors}.Failed() }

// intervalIndex returns the index of the timeline interval that contains a time since the start of
// the run. Interval 0 starts with the measurement, and the intervals of the warm-up have negative
// indices.
func (l *recorder) intervalIndex(at time.Duration) int {
	return int(math.Floor(float64(at-l.warmUp) / float64(l.interval)))
}

// addBatch records finished operations. The totals and the baseline include only operations that
// started after the warm-up, whereas the timeline counts every operation in the interval in which
// it finished.
func (l *recorder) addBatch(batch []record) {
	l.mu.Lock()
	defer l.mu.Unlock()
	end := l.warmUp + l.length
	for _, r := range batch {
		if r.end <= end {
			slot := l.intervalIndex(min(r.end, end-1))
			if l.intervals[slot] == nil {
				l.intervals[slot] = newTally(2)
			}
			l.intervals[slot].add(r)
		}
		l.measured.add(r)
		if l.baseline != nil {
			l.baseline.add(r)
		}
	}
}

// Outcome holds the results of a run.
type Outcome struct {
	// Ops starts with the total, named "all", followed by each kind that occurred, in the order
	// of [workload.Kind]. Count includes failed operations. Rate counts only the successful
	// operations. Unsent operations appear only among the errors
	// of "all", and not in Count, because their kind was never chosen.
	Ops      []result.Op
	Baseline []result.Op // like Ops, for the first Config.Baseline of the measurement
	Timeline []result.Point
}

// buildOutcome returns the results of the run: the statistics for each kind of operation, the
// timeline, and the baseline if one was measured. Scheduled operations that were never sent count
// as errors of the kind "unsent".
func (l *recorder) buildOutcome() *Outcome {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.measured.length = l.length // Config.MaxOps or Run.Stop may have ended the run early.
	out := &Outcome{Ops: l.measured.summarize(), Timeline: l.buildTimeline()}
	if l.baseline != nil {
		out.Baseline = l.baseline.summarize()
	}
	return out
}

// summarize converts the tally to a result with the given name, for a measurement of the given
// length.
func (t *tally) summarize(kind string, length time.Duration) result.Op {
	op := result.Op{Kind: kind, Count: t.succeeded + t.errorCount(), NotFound: t.notFound, Siblings: t.siblings, Errors: t.errors}
	op.Rate = t.completed / length.Seconds()
	h := t.latency
	if h.TotalCount() == 0 {
		return op
	}
	op.Latency = result.Latency{Mean: h.Mean(), Min: float64(h.Min()), P50: t.percentile(50), P90: t.percentile(90), P99: t.percentile(99),
		P999: t.percentile(99.9), Max: t.percentile(100)}
	// Take ten points for each halving of the distance to 100%, so that the curve resolves the tail
	// as well as the middle.
	for _, b := range h.CumulativeDistributionWithTicks(10) {
		op.Latency.Curve = append(op.Latency.Curve, result.Quantile{Q: b.Quantile / 100, Micros: float64(b.ValueAt)})
	}
	return op
}

// buildTimeline returns one point for each interval of the measured time. The last interval may be
// shorter. The caller must hold l.mu.
func (l *recorder) buildTimeline() (points []result.Point) {
	for start := time.Duration(0); start < l.length; start += l.interval {
		p := result.Point{At: start.Seconds(), Seconds: min(l.length-start, l.interval).Seconds()}
		if t := l.intervals[int(start/l.interval)]; t != nil {
			p.Count, p.Errors = t.succeeded, t.errorCount()
			p.P50, p.P99, p.Max = t.percentile(50), t.percentile(99), t.percentile(100)
		}
		points = append(points, p)
	}
	return points
}

// percentile returns a latency percentile (0 to 100) in microseconds, or 0 if no operation
// succeeded.
func (t *tally) percentile(percent float64) float64 {
	return float64(t.latency.ValueAtPercentile(percent))
}

// Snapshot is the current state of a run, for the progress display.
type Snapshot struct {
	Phase       string
	Ops, Errors int64 // totals of the current phase (warm-up or measurement)
	// Rate, P50 and P99 describe the last complete interval. Until the current phase has completed
	// an interval, they describe the phase so far.
	Rate     float64 // successful operations per second
	P50, P99 float64 // microseconds
}

// Snapshot returns the current state of the run. Any goroutine may call it at any time.
func (r *Run) Snapshot() Snapshot {
	if r.start.Load() == nil {
		return Snapshot{Phase: "connecting"}
	}
	l, now := r.recorder, min(r.elapsed(), r.WarmUp+r.For-1)
	s := Snapshot{Phase: "measuring"}
	first, phaseStart := 0, r.WarmUp
	if now < r.WarmUp {
		s.Phase, first, phaseStart = "warm-up", l.intervalIndex(0), 0
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	for i, t := range l.intervals {
		if (i < 0) == (now < r.WarmUp) {
			s.Ops, s.Errors = s.Ops+t.succeeded, s.Errors+t.errorCount()
		}
	}
	last, seconds := l.intervalIndex(now)-1, r.Interval.Seconds()
	if last < first {
		last, seconds = first, max(now-phaseStart, 1).Seconds()
	}
	if t := l.intervals[last]; t != nil {
		s.Rate = float64(t.succeeded) / seconds
		s.P50, s.P99 = t.percentile(50), t.percentile(99)
	}
	return s
}
