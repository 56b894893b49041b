package load

import (
	"math"
	"sync"
	"time"

	"github.com/HdrHistogram/hdrhistogram-go"

	"cartwheel/internal/tools/bench/result"
	"cartwheel/internal/tools/bench/workload"
)

// record is one operation that has ended. Times are from the start of the run.
type record struct {
	kind       workload.Kind
	begin, end time.Duration
	fate       string // "": a success; notFound: one, too; else the kind of error
}

const notFound = "not found"

// Clients hand in their records in batches, so that the ledger's lock is taken rarely.
const (
	batchSize = 128
	batchTime = 50 * time.Millisecond
)

// maxMicros is the largest latency that is told from larger ones.
const maxMicros = int64(time.Hour / time.Microsecond)

func micros(d time.Duration) int64 {
	return min(max(int64((d+time.Microsecond/2)/time.Microsecond), 1), maxMicros)
}

// ledger is what all clients recorded.
type ledger struct {
	warmUp, length, interval time.Duration
	baselineLength           time.Duration

	mu       sync.Mutex
	kinds    byKind         // of the measured part
	baseline byKind         // of the operations that began and ended in the first baselineLength of it
	line     map[int]*tally // by the interval in which operations ended; those of the warm-up are below 0
	unsent   int64
}

// tally counts operations.
type tally struct {
	succeeded, notFound int64
	inTime              int64 // of the successful ones those that ended in the measured time
	errors              map[string]int64
	latency             *hdrhistogram.Histogram // in microseconds, of the successful ones
}

// newTally returns one that keeps latencies with so many digits.
func newTally(digits int) *tally {
	return &tally{errors: map[string]int64{}, latency: hdrhistogram.New(1, maxMicros, digits)}
}

func newLedger(c Config) *ledger {
	l := &ledger{warmUp: c.WarmUp, length: c.For, interval: c.Interval, baselineLength: c.Baseline, line: map[int]*tally{}}
	l.kinds = newByKind()
	if c.Baseline > 0 {
		l.baseline = newByKind()
	}
	return l
}

// byKind has a tally for each kind of operation.
type byKind [workload.Kinds]*tally

func newByKind() (b byKind) {
	for k := range b {
		b[k] = newTally(3)
	}
	return b
}

// ops returns the sum of all kinds, followed by each kind that occurred.
func (b byKind) ops(length time.Duration) []result.Op {
	all := newTally(3)
	var kinds []result.Op
	for k, t := range b {
		if t.succeeded+t.failed() == 0 {
			continue
		}
		kinds = append(kinds, t.op(workload.Kind(k).String(), length))
		all.succeeded, all.notFound, all.inTime = all.succeeded+t.succeeded, all.notFound+t.notFound, all.inTime+t.inTime
		for name, n := range t.errors {
			all.errors[name] += n
		}
		all.latency.Merge(t.latency)
	}
	return append([]result.Op{all.op("all", length)}, kinds...)
}

func (t *tally) add(r record, inTime bool) {
	if r.fate != "" && r.fate != notFound {
		t.errors[r.fate]++
		return
	}
	_ = t.latency.RecordValue(micros(r.end - r.begin)) // it is within the histogram's bounds
	t.succeeded++
	if r.fate == notFound {
		t.notFound++
	}
	if inTime {
		t.inTime++
	}
}

func (t *tally) failed() int64 { return result.Op{Errors: t.errors}.Failed() }

// slot returns the interval that a moment is in. None lies in both the warm-up and the measured part.
func (l *ledger) slot(at time.Duration) int {
	return int(math.Floor(float64(at-l.warmUp) / float64(l.interval)))
}

// addBatch adds operations. The time line has them where they ended, also those that began in the warm-up.
func (l *ledger) addBatch(batch []record) {
	l.mu.Lock()
	defer l.mu.Unlock()
	end := l.warmUp + l.length
	for _, r := range batch {
		if r.end <= end {
			slot := l.slot(min(r.end, end-1))
			if l.line[slot] == nil {
				l.line[slot] = newTally(2)
			}
			l.line[slot].add(r, true)
		}
		if r.begin >= l.warmUp {
			l.kinds[r.kind].add(r, r.end <= end)
			if r.end < l.warmUp+l.baselineLength {
				l.baseline[r.kind].add(r, true)
			}
		}
	}
}

// leave notes how many operations a client had no time to send.
func (l *ledger) leave(unsent int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.unsent += max(unsent, 0)
}

// Outcome is what a run found.
type Outcome struct {
	// Ops has "all" first, then one entry for each kind that occurred, in the order get, put,
	// update, insert. Count includes failed operations; Rate counts the successful ones that
	// ended in the measured time. "unsent" stands among the errors of "all" only, and not in Count:
	// what was not sent had no kind yet.
	Ops      []result.Op
	Baseline []result.Op // like Ops, for the first Config.Baseline of the measurement
	Timeline []result.Point
}

func (l *ledger) outcome() *Outcome {
	l.mu.Lock()
	defer l.mu.Unlock()
	out := &Outcome{Ops: l.kinds.ops(l.length), Timeline: l.timeline()}
	if l.unsent > 0 {
		out.Ops[0].Errors["unsent"] = l.unsent
	}
	if l.baselineLength > 0 {
		out.Baseline = l.baseline.ops(l.baselineLength)
	}
	return out
}

func (t *tally) op(kind string, length time.Duration) result.Op {
	op := result.Op{Kind: kind, Count: t.succeeded + t.failed(), NotFound: t.notFound, Errors: t.errors}
	op.Rate = float64(t.inTime) / length.Seconds()
	h := t.latency
	if h.TotalCount() == 0 {
		return op
	}
	op.Latency = result.Latency{Mean: h.Mean(), Min: float64(h.Min()), P50: t.at(50), P90: t.at(90), P99: t.at(99),
		P999: t.at(99.9), Max: t.at(100)}
	// Ten points for each halving of what is above, so that the tail has as many as the middle.
	for _, b := range h.CumulativeDistributionWithTicks(10) {
		op.Latency.Curve = append(op.Latency.Curve, result.Quantile{Q: b.Quantile / 100, Micros: float64(b.ValueAt)})
	}
	return op
}

// timeline returns the intervals of the measured part. The last one may be shorter.
func (l *ledger) timeline() (points []result.Point) {
	for begin := time.Duration(0); begin < l.length; begin += l.interval {
		p := result.Point{At: begin.Seconds(), Seconds: min(l.length-begin, l.interval).Seconds()}
		if t := l.line[int(begin/l.interval)]; t != nil {
			p.Count, p.Errors = t.succeeded, t.failed()
			p.P50, p.P99, p.Max = t.at(50), t.at(99), t.at(100)
		}
		points = append(points, p)
	}
	return points
}

// at returns a percentile of the latencies; 0 if there is none.
func (t *tally) at(percent float64) float64 { return float64(t.latency.ValueAtPercentile(percent)) }

// Snapshot is a look at a run, for a live line.
type Snapshot struct {
	Phase       string
	Ops, Errors int64 // so far: in the warm-up those of the warm-up, then measured ones
	// Of the last full interval, or of what there is while there is none:
	Rate     float64 // successful operations per second
	P50, P99 float64 // microseconds
}

// Snapshot says how the run is doing. Any goroutine may call it at any time.
func (r *Run) Snapshot() Snapshot {
	if r.start.Load() == nil {
		return Snapshot{Phase: "connecting"}
	}
	l, now := r.ledger, min(r.now(), r.WarmUp+r.For-1)
	s := Snapshot{Phase: "measuring"}
	first, began := 0, r.WarmUp
	if now < r.WarmUp {
		s.Phase, first, began = "warm-up", l.slot(0), 0
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	for i, t := range l.line {
		if (i < 0) == (now < r.WarmUp) {
			s.Ops, s.Errors = s.Ops+t.succeeded, s.Errors+t.failed()
		}
	}
	last, seconds := l.slot(now)-1, r.Interval.Seconds()
	if last < first {
		last, seconds = first, max(now-began, 1).Seconds()
	}
	if t := l.line[last]; t != nil {
		s.Rate = float64(t.succeeded) / seconds
		s.P50, s.P99 = t.at(50), t.at(99)
	}
	return s
}
