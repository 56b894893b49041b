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
	if r.succeeded() {
		w.kinds[r.kind].completed += w.completedShare(r)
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

	// An operation counts when it finishes. If operations outlast the warm-up, none can finish at
	// the start of the window, so such an operation counts as if it had taken only the warm-up.
	if w.contains(r.sent + min(took, w.warmUp)) {
		return 1
	}
	return 0
}

// summarize returns the total of all kinds of operation, and then each kind that occurred. An
// operation that was due, but has no record, is an error of the kind "unsent".
func (w *window) summarize() []result.Op {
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
