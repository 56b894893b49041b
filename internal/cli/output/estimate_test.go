package output

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestEstimateIgnoresSkippedWork(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var e Estimator
		for _, step := range []struct {
			done, total int64
			want        string
		}{
			{5, 0, ""}, {0, 1000, ""}, {500, 1000, ", 50%"}, {510, 1000, ", 51%, about 8m10s left"}, {2000, 1000, ", 100%, about 0s left"},
		} {
			if got := e.Suffix(step.done, step.total); got != step.want {
				t.Errorf("%+v: got %q", step, got)
			}
			time.Sleep(10 * time.Second)
		}
	})
}
