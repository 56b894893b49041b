package job

import (
	"maps"
	"sync"
	"sync/atomic"

	"cartwheel/client"
)

// Runner retries the requests of one job, and holds its progress. The zero value is ready, and all workers of the job
// share it.
type Runner struct {
	served atomic.Int64 // the number of attempts that have succeeded in whole or in part
	gaps   atomic.Pointer[client.PartialError]

	mu       sync.Mutex
	progress Progress
	retrying int // the number of calls of Retry that have failed and not yet returned
}

// A Counter names something that a job counts, such as "stored".
type Counter string

// Progress is the progress of a job.
type Progress struct {
	// Phase describes what the job is doing instead of its main work, such as "verifying". It is usually empty.
	Phase string
	// Done and Total measure the work in any one unit. Total is 0 or less while it is unknown.
	Done, Total int64
	Counts      map[Counter]int64
	Retrying    error // the latest error that is being retried, or nil
}

// Progress returns a copy of the current progress.
func (r *Runner) Progress() Progress {
	r.mu.Lock()
	defer r.mu.Unlock()

	p := r.progress
	p.Counts = maps.Clone(p.Counts)
	return p
}

// Update calls change while it holds the lock of the progress, whose Counts is not nil.
func (r *Runner) Update(change func(*Progress)) {
	r.mu.Lock()
	defer r.mu.Unlock()

	if r.progress.Counts == nil {
		r.progress.Counts = map[Counter]int64{}
	}
	change(&r.progress)
}

// Add adds n to a counter.
func (r *Runner) Add(c Counter, n int64) {
	r.Update(func(p *Progress) { p.Counts[c] += n })
}

// noteRetrying adds delta to the number of calls that are retrying. If err is not nil, it becomes the reported reason.
func (r *Runner) noteRetrying(delta int, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()

	r.retrying += delta
	if err != nil || r.retrying == 0 {
		r.progress.Retrying = err
	}
}
