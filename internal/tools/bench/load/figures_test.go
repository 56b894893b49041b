package load

import (
	"math"
	"reflect"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"cartwheel/internal/tools/bench/result"
)

// knownRecords returns operations that start at the given time, and whose counts and percentiles all
// differ. Of the 1,025 operations, 1,000 succeed. The histograms hold such short latencies exactly.
func knownRecords(start time.Duration) (records []record) {
	for _, group := range []struct {
		count  int
		micros time.Duration
		status string
	}{
		{1, 10, ""}, {489, 15, ""}, {20, 20, notFound}, {380, 30, ""}, {30, 40, siblings}, {68, 50, ""},
		{4, 60, ""}, {6, 70, ""}, {1, 80, ""}, {1, 95, ""}, {11, 1, "503"}, {14, 200, "timeout"},
	} {
		r := record{due: start, sent: start, end: start + group.micros*time.Microsecond, status: group.status}
		records = append(records, slices.Repeat([]record{r}, group.count)...)
	}
	return records
}

func TestEachFigureOfKnownOperations(t *testing.T) {
	r := newRecorder(Config{WarmUp: time.Second, For: 5 * time.Second, Baseline: 4 * time.Second, Interval: 2 * time.Second})
	r.addBatch(knownRecords(3 * time.Second))
	outcome := r.buildOutcome()

	for rate, ops := range map[float64][]result.Op{200: outcome.Ops, 250: outcome.Baseline} {
		if len(ops) != 2 {
			t.Fatalf("got %+v, want the total and one kind", ops)
		}
		for _, got := range ops {
			want := result.Op{
				Kind: got.Kind, Count: 1025, Rate: rate, NotFound: 20, Siblings: 30,
				Errors:  map[string]int64{"503": 11, "timeout": 14},
				Latency: result.Latency{Mean: 24.58, Min: 10, P50: 20, P90: 40, P99: 60, P999: 80, Max: 95},
			}

			isMedian := func(q result.Quantile) bool { return math.Abs(q.Q-0.5) < 0.001 && q.Micros == 20 }
			if !slices.ContainsFunc(got.Latency.Curve, isMedian) {
				t.Errorf("the curve lacks the median: %v", got.Latency.Curve)
			}

			got.Latency.Curve = nil
			got.Latency.Mean = math.Round(100*got.Latency.Mean) / 100
			if !reflect.DeepEqual(got, want) {
				t.Errorf("got %+v, want %+v", got, want)
			}
		}
	}

	want := []result.Point{
		{At: 0, Seconds: 2},
		{At: 2, Seconds: 2, Count: 1000, Errors: 25, P50: 20, P99: 60, Max: 95},
		{At: 4, Seconds: 1},
	}
	if !slices.Equal(outcome.Timeline, want) {
		t.Errorf("the timeline is %+v, want %+v", outcome.Timeline, want)
	}
}

func TestSnapshotOfKnownOperations(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cfg := Config{WarmUp: time.Second, For: time.Minute, Interval: 2 * time.Second}
		r := &Run{Config: cfg, recorder: newRecorder(cfg)}
		r.start.Store(new(time.Now()))
		for _, start := range []time.Duration{0, time.Second, 3 * time.Second} {
			r.recorder.addBatch(knownRecords(start))
		}
		time.Sleep(6 * time.Second)

		want := Snapshot{Phase: "measuring", Ops: 2000, Errors: 50, Rate: 500, P50: 20, P99: 60}
		if got := r.Snapshot(); got != want {
			t.Errorf("got %+v, want %+v", got, want)
		}
	})
}
