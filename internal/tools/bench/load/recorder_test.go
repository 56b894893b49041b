package load

import (
	"testing"
	"time"
)

// The total counts an operation by its start, and the timeline counts it by its end. Either count
// can therefore be the larger one.
func TestOperationsAtTheEdgesOfTheMeasuredTime(t *testing.T) {
	const ms = time.Millisecond
	for _, tc := range []struct {
		name            string
		start, end      time.Duration
		total, timeline int64
	}{
		{"in the warm-up", 100 * ms, 199 * ms, 0, 0},
		{"across the start", 199 * ms, 201 * ms, 0, 1},
		{"in the measured time", 200 * ms, 1200 * ms, 1, 1},
		{"across the end", 1199 * ms, 1201 * ms, 1, 0},
		{"across both edges", 199 * ms, 1201 * ms, 0, 0},
	} {
		t.Run(tc.name, func(t *testing.T) {
			r := newRecorder(Config{WarmUp: 200 * ms, For: time.Second, Interval: time.Second})
			r.addBatch([]record{{due: tc.start, sent: tc.start, end: tc.end}})

			outcome := r.buildOutcome()
			total, timeline := outcome.Ops[0].Count, outcome.Timeline[0].Count
			if total != tc.total || timeline != tc.timeline {
				t.Errorf("the total has %d operations and the timeline has %d, want %d and %d", total, timeline, tc.total, tc.timeline)
			}
		})
	}
}
