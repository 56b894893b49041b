package load

import (
	"time"

	"cartwheel/internal/tools/bench/result"
	"cartwheel/internal/tools/bench/workload"
)

// window is a part of a run whose operations are reported together. It starts when the warm-up ends.
// Its counts and latencies describe the operations that were due in it, whenever they finished.
type window struct {
	warmUp, length time.Duration
	rate           float64 // of an open loop, or 0
	kinds          [workload.NumKinds]*tally

	firstLatency time.Duration // the longest latency among the records with isFirst
	// overdue has the operations that were in flight at the end, and had then taken longer than the
	// warm-up. Each client has at most one.
	overdue []record
}

func newWindow(c Config, length time.Duration) *window {
	w := &window{warmUp: c.WarmUp, length: length, rate: c.Rate}
	for k := range w.kinds {
		w.kinds[k] = newTally(3)
	}
	return w
}

func (w *window) end() time.Duration { return w.warmUp + w.length }

func (w *window) contains(t time.Duration) bool { return t >= w.warmUp && t < w.end() }

// add takes any operation of the run, and records what the operation contributes to the window.
func (w *window) add(r record) {
	if w.contains(r.due) {
		w.kinds[r.kind].add(r)
	}
	if !r.succeeded() {
		return
	}

	if r.isFirst {
		w.firstLatency = max(w.firstLatency, r.end-r.sent)
	}
	w.kinds[r.kind].completed += w.completedShare(r)
	if w.rate > 0 && r.sent < w.length && r.end >= w.end() {
		w.overdue = append(w.overdue, r)
	}
}

// completedShare returns how much of a successful operation, from 0 to 1, counts toward the rate.
// Both edges of the window treat operations alike, so that a short window has no bias.
func (w *window) completedShare(r record) float64 {
	// The clients of a closed loop can finish in step, so whole operations would be too coarse.
	took := r.end - r.sent
	if w.rate == 0 && took > 0 {
		inside := min(r.end, w.end()) - max(r.sent, w.warmUp)
		return float64(max(inside, 0)) / float64(took)
	}

	if w.contains(r.end) {
		return 1
	}
	return 0
}

// creditOverdue corrects the rate of an open loop whose operations outlast the warm-up. No operation
// can finish at the start of such a window, so the window gets the lost time back at its end.
//
// Only the first operations show how much time was lost. A later operation may have waited in the
// queue of an overloaded store, and crediting that wait would report the offered rate as achieved.
func (w *window) creditOverdue() {
	lost := w.firstLatency - w.warmUp
	for _, r := range w.overdue {
		if r.end < w.end()+lost {
			w.kinds[r.kind].completed++
		}
	}
	w.overdue = nil
}

// summarize returns the total of all kinds of operation, and then each kind that occurred. An
// operation that was due, but has no record, is an error of the kind "unsent".
func (w *window) summarize() []result.Op {
	w.creditOverdue()

	all := newTally(3)
	var kinds []result.Op
	for k, t := range w.kinds {
		all.merge(t)
		if t.succeeded+t.errorCount() > 0 {
			kinds = append(kinds, t.summarize(workload.Kind(k).String(), w.length))
		}
	}

	total := all.summarize("all", w.length)
	if w.rate > 0 {
		s := schedule{rate: w.rate}
		due := s.countDueBefore(w.end()) - s.countDueBefore(w.warmUp)
		if due > total.Count {
			total.Errors["unsent"] = due - total.Count
		}
	}
	return append([]result.Op{total}, kinds...)
}
