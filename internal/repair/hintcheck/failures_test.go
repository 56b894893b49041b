package hintcheck

import (
	"testing"
	"time"

	"cartwheel/storage"
)

func TestHintFailuresCountFromTheStartOfTheirSeries(t *testing.T) {
	a, b := storage.Key{Hint: "n1", Name: "a"}, storage.Key{Hint: "n1", Name: "b"}
	start := time.Unix(1e9, 0)

	var failures hintFailures
	for _, step := range []struct {
		what           string
		key            storage.Key
		minute, want   int
		afterASuccess  bool
		wantRemembered int
	}{
		{"the first failure", a, 0, 0, false, 1},
		{"a later failure", a, 4, 4, false, 1},
		{"another hint", b, 6, 0, false, 2},
		{"a failure after a gap", a, 10, 0, false, 2},
		{"a failure after b's series has ended", a, 14, 4, false, 1},
		{"a failure after a success", a, 15, 0, true, 1},
	} {
		if step.afterASuccess {
			failures.forget(step.key)
		}

		want := time.Duration(step.want) * time.Minute
		got := failures.record(step.key, start.Add(time.Duration(step.minute)*time.Minute))

		if got != want || len(failures.series) != step.wantRemembered {
			t.Errorf("%s: got %v and %d series, want %v and %d",
				step.what, got, len(failures.series), want, step.wantRemembered)
		}
	}
}
