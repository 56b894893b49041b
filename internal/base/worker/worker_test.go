package worker

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"cartwheel/internal/base/metric"
)

// slowToStop returns a worker that needs a second to stop, sets *stopped, and returns an error.
func slowToStop(stopped *bool) Worker {
	return Worker{Name: "slow", Run: func(ctx context.Context) error {
		<-ctx.Done()
		time.Sleep(time.Second)
		*stopped = true
		return ctx.Err()
	}}
}

func TestFailureStopsAllWorkers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var g Group
		stopped, failure := false, errors.New("disk failed")
		g.Add(slowToStop(&stopped))
		g.Add(Worker{Name: "failing", Run: func(context.Context) error { return failure }})
		if err := g.Run(t.Context()); !errors.Is(err, failure) || !stopped {
			t.Errorf("Run returned %v with stopped=%v, want the failure after the other worker has stopped", err, stopped)
		}
	})
}

func TestGroupRunsUntilCanceled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var g Group
		stopped, steps := false, 0
		g.Add(slowToStop(&stopped))
		g.Add(Worker{Name: "finished", Run: NoError(func(context.Context) {})})
		g.Add(Worker{Name: "periodic", Run: Every(time.Second, func(context.Context) { steps++ })})
		ctx, cancel := context.WithTimeout(t.Context(), 2500*time.Millisecond)
		defer cancel()
		if err := g.Run(ctx); err != nil || !stopped || steps != 3 {
			t.Errorf("Run returned %v with stopped=%v after %d steps, want nil, true and 3", err, stopped, steps)
		}
	})
}

func TestGroupCollectsMetrics(t *testing.T) {
	var g Group
	g.Add(Worker{Name: "without metrics"})
	for _, name := range []string{"a", "b"} {
		g.Add(Worker{Name: name, Metrics: func() []metric.Sample { return []metric.Sample{metric.Counter(name, "", 1)} }})
	}
	if got := g.Metrics(); len(got) != 2 || got[0].Name != "a" || got[1].Name != "b" {
		t.Errorf("got %v, want the samples a and b", got)
	}
}
