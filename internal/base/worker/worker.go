// Package worker runs the background jobs of a node. A component describes its job as a [Worker],
// and a [Group] starts the workers, stops them together and collects their metrics.
package worker

import (
	"context"
	"runtime/pprof"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"cartwheel/internal/base/metric"
)

// Worker is a background job.
type Worker struct {
	// Name identifies the worker's goroutines in profiles, as the label "worker".
	Name string

	// Run does the work until ctx is canceled, and waits for any goroutines that it has started.
	// An error stops the whole group, and with it the node, so Run must retry temporary failures
	// itself. A worker that returns nil early does not affect the other workers.
	Run func(ctx context.Context) error

	// Metrics returns the worker's samples for /metrics, and may be nil. It must not block, and it
	// is called before, during and after Run.
	Metrics func() []metric.Sample
}

// NoError adapts a loop that cannot fail to the signature of [Worker.Run].
func NoError(loop func(ctx context.Context)) func(context.Context) error {
	return func(ctx context.Context) error {
		loop(ctx)
		return nil
	}
}

// Every returns a [Worker.Run] function that calls step at once and then at every interval. If a
// step takes longer than the interval, the missed calls are dropped.
func Every(interval time.Duration, step func(ctx context.Context)) func(context.Context) error {
	return func(ctx context.Context) error {
		ticker := time.NewTicker(interval)
		defer ticker.Stop()
		for {
			step(ctx)
			select {
			case <-ctx.Done():
				return nil
			case <-ticker.C:
			}
		}
	}
}

// slowStopTime is how long canceled workers may run before Group.OnSlowStop is called.
const slowStopTime = 5 * time.Second

// Group is a set of workers that start and stop together. The zero value is an empty group.
type Group struct {
	// OnSlowStop, if set, receives the names of the workers that still run a few seconds after their
	// cancellation. Run calls it at most once, on Run's goroutine, and then continues to wait.
	OnSlowStop func(names []string)

	workers []Worker
}

// Add adds workers. It must not be called concurrently with other methods, or after Run.
func (g *Group) Add(workers ...Worker) { g.workers = append(g.workers, workers...) }

// Run starts each worker on its own goroutine, in the order in which they were added. It blocks
// until ctx is canceled or a worker fails, and then cancels all workers and waits for them.
//
// Run returns the error of the first worker that failed. It ignores errors that occur after the
// cancellation, because the cancellation has usually caused them.
func (g *Group) Run(ctx context.Context) error {
	running, ctx := errgroup.WithContext(ctx)
	hasStopped := make([]atomic.Bool, len(g.workers))
	for i, w := range g.workers {
		running.Go(func() error {
			defer hasStopped[i].Store(true)
			pprof.SetGoroutineLabels(pprof.WithLabels(ctx, pprof.Labels("worker", w.Name)))
			if err := w.Run(ctx); ctx.Err() == nil {
				return err
			}
			return nil
		})
	}
	<-ctx.Done()

	result := make(chan error, 1)
	go func() { result <- running.Wait() }()
	select {
	case err := <-result:
		return err
	case <-time.After(slowStopTime):
		g.reportSlowStop(hasStopped)
		return <-result
	}
}

func (g *Group) reportSlowStop(hasStopped []atomic.Bool) {
	var names []string
	for i, w := range g.workers {
		if !hasStopped[i].Load() {
			names = append(names, w.Name)
		}
	}

	if g.OnSlowStop != nil && len(names) > 0 {
		g.OnSlowStop(names)
	}
}

// Metrics returns the samples of all workers.
func (g *Group) Metrics() []metric.Sample {
	var samples []metric.Sample
	for _, w := range g.workers {
		if w.Metrics != nil {
			samples = append(samples, w.Metrics()...)
		}
	}
	return samples
}
