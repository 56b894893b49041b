package load

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"cartwheel/internal/tools/bench/workload"
)

// drainTime is how long the requests that are in flight at the end of a run may take to finish.
const drainTime = time.Second

// Operate executes one operation against a store. It returns [ErrNotFound] if a read found no
// value, which counts as a success.
type Operate func(ctx context.Context, op workload.Op) error

// Config describes a load.
type Config struct {
	Access
	// Connect returns the function that executes the operations of the i-th client, so that other
	// stores can receive the same load. That function must stop and release its connection when ctx
	// is canceled. If Connect is nil, the run uses a [Client] with the settings in Access.
	Connect func(ctx context.Context, i int) (Operate, error)

	Workload workload.Workload
	Keys     workload.Keys
	Sizes    workload.Sizes
	Elements int // size of each set; at least 1 for a workload on sets

	Clients  int           // each with at most one request in flight
	Rate     float64       // total operations per second in an open loop, or 0 for a closed loop
	WarmUp   time.Duration // unmeasured time at the start
	For      time.Duration // measured time
	MaxOps   int64         // if positive, a closed loop ends early after this many measured operations
	Interval time.Duration // resolution of the timeline
	Seed     uint64        // seed of the operations and values
	// Baseline is the length of an initial part of For whose operations are also reported
	// separately. Zero disables the baseline.
	Baseline time.Duration
	// OnMeasurementStart is called once, when the warm-up ends. It must not block, and it may be
	// nil.
	OnMeasurementStart func()
}

// Run is one execution of a load. Create it with [New], and call Do once.
type Run struct {
	Config
	start    atomic.Pointer[time.Time] // set once all clients are connected
	started  atomic.Int64              // measured operations; counted only with MaxOps
	recorder *recorder
}

// New returns a run that has not started yet.
func New(c Config) *Run { return &Run{Config: c, recorder: newRecorder(c)} }

// Do generates the load and blocks until the run has finished. It fails if ctx is canceled, or if a
// client cannot connect to any target.
func (r *Run) Do(ctx context.Context) (*Outcome, error) {
	runCtx, cancel := context.WithCancel(ctx)
	defer cancel()
	clients, err := r.connectWorkers(runCtx)
	if err != nil {
		return nil, err
	}
	start := time.Now()
	r.start.Store(&start)
	if r.OnMeasurementStart != nil {
		timer := time.AfterFunc(r.WarmUp, r.OnMeasurementStart)
		defer func() {
			// The timer has not fired, because the machine is very busy or the run was canceled
			// during the warm-up.
			if timer.Stop() {
				r.OnMeasurementStart()
			}
		}()
	}
	defer time.AfterFunc(r.WarmUp+r.For+min(drainTime, r.Timeout), cancel).Stop()
	var wg sync.WaitGroup
	for _, c := range clients {
		wg.Go(func() { c.runOperations(runCtx) })
	}
	wg.Wait()
	if ctx.Err() != nil {
		return nil, ctx.Err()
	}
	if r.started.Load() > r.MaxOps {
		r.recorder.length = min(r.For, r.elapsed()-r.WarmUp)
	}
	return r.recorder.buildOutcome(), nil
}

// connectWorkers creates one worker for each client and connects them concurrently. Each worker
// uses its own target, or the next target that accepts the connection.
func (r *Run) connectWorkers(ctx context.Context) ([]*worker, error) {
	space, values := r.Keys.NewSpace(), r.Sizes.Values(r.Seed)
	clients, errs := make([]*worker, r.Clients), make([]error, r.Clients)
	var wg sync.WaitGroup
	for i := range clients {
		wg.Go(func() {
			c := &worker{run: r, stream: workload.NewStream(r.Workload, space, values, r.Seed, i), schedule: schedule{i, r.Clients, r.Rate}}
			c.operate, errs[i] = r.connectClient(ctx, i)
			clients[i] = c
		})
	}
	wg.Wait()
	if err := cmp.Or(errs...); err != nil {
		return nil, fmt.Errorf("connect to a node: %w", err)
	}
	return clients, nil
}

// connectClient connects the i-th client and returns the function that executes its operations. If
// no target accepts the connection, connectClient returns both an error and a usable function,
// which connects on demand. If c.Connect is set, connectClient only calls c.Connect.
func (c Config) connectClient(ctx context.Context, i int) (do Operate, err error) {
	if c.Connect != nil {
		return c.Connect(ctx, i)
	}
	client := c.Client(i)
	for range c.Targets {
		if err = client.Connect(ctx); err == nil {
			break
		}
	}
	if c.Routing != nil {
		client.Close() // The node would close a connection that carries no requests.
	}
	if c.Workload.DataType() != "" {
		return c.newTypedClient(client, i).operate, err
	}
	return func(ctx context.Context, op workload.Op) error {
		var vclock []byte
		var readErr error
		if op.Kind == workload.Get || op.Kind == workload.Update {
			_, vclock, readErr = client.Get(ctx, KeyName(op.Key))
			if op.Kind == workload.Get || readErr != nil && !errors.Is(readErr, ErrNotFound) {
				return readErr
			}
		}
		if err := client.Put(ctx, KeyName(op.Key), op.Value, vclock); err != nil {
			if errors.Is(err, ErrNotFound) { // For a write, 404 is a failure.
				return StatusError(404)
			}
			return err
		}
		return readErr
	}, err
}

// KeyName returns the name of key i, which must not be negative. The name is "user" followed by ten
// digits, as in user0000000042.
func KeyName(i int64) string {
	b := []byte("user0000000000")
	for at := len(b) - 1; i > 0 && at >= len("user"); at-- {
		b[at] += byte(i % 10)
		i /= 10
	}
	return string(b)
}

// backoff computes the pauses between attempts to reach a store that does not respond. There is no
// pause after the first failure in a row. After that, the pause doubles from minBackoff up to
// maxBackoff.
type backoff struct{ next time.Duration }

const (
	minBackoff = 5 * time.Millisecond
	maxBackoff = 500 * time.Millisecond
)

// pauseAfter returns how long to pause after an operation that returned err. Any response from the
// store, even an error status, resets the backoff.
func (p *backoff) pauseAfter(err error) (pause time.Duration) {
	if _, responded := errors.AsType[StatusError](err); err == nil || responded || errors.Is(err, ErrNotFound) {
		p.next = 0
		return 0
	}
	pause = p.next
	p.next = min(max(2*p.next, minBackoff), maxBackoff)
	return pause
}

// worker is one client of a run. Only one goroutine uses it.
type worker struct {
	run       *Run
	operate   Operate
	stream    *workload.Stream
	schedule  schedule
	nextOp    int64 // index of the next operation in the schedule
	wait      func(time.Duration) bool
	backoff   backoff
	batch     []record
	lastFlush time.Duration // when the last batch was passed to the recorder
}

// elapsed returns the time since all clients were connected.
func (r *Run) elapsed() time.Duration { return time.Since(*r.start.Load()) }

// runOperations executes and records operations until the run ends, and backs off while the store
// does not respond. In an open loop, it finally records how many scheduled operations were not
// sent.
func (c *worker) runOperations(ctx context.Context) {
	r := c.run
	var release func()
	c.wait, release = r.Waiter(ctx, r.Rate > 0)
	defer release()
	for {
		start, ok := c.awaitNextOp()
		if !ok {
			break
		}
		op := c.stream.Next()
		err := c.operate(ctx, op)
		c.stream.Done(op)
		end := r.elapsed()
		c.batch = append(c.batch, record{op.Kind, start, end, operationStatus(ctx, err)})
		if len(c.batch) >= batchSize || end-c.lastFlush > batchTime {
			r.recorder.addBatch(c.batch)
			c.batch, c.lastFlush = c.batch[:0], end
		}
		if pause := c.backoff.pauseAfter(err); pause > 0 && !c.wait(pause) {
			break
		}
	}
	r.recorder.addBatch(c.batch)
	if r.Rate > 0 {
		r.recorder.addUnsent(c.schedule.countDueBefore(r.WarmUp+r.For) - max(c.nextOp, c.schedule.countDueBefore(r.WarmUp)))
	}
}

// awaitNextOp blocks until the worker's next operation is due, advances the schedule, and returns
// the time from which the operation's latency counts. Once the warm-up has ended, it skips the
// operations that were due during the warm-up. It returns false at the end of the run.
func (c *worker) awaitNextOp() (start time.Duration, ok bool) {
	r := c.run
	now, end := r.elapsed(), r.WarmUp+r.For
	if r.MaxOps > 0 && now >= r.WarmUp && r.started.Add(1) > r.MaxOps {
		return 0, false
	}
	if r.Rate == 0 || now >= end {
		return now, now < end
	}
	// Discard the backlog of the warm-up. Those operations are not recorded, so executing them in
	// the measured time would only displace operations that are recorded.
	if now >= r.WarmUp && c.schedule.dueTime(c.nextOp) < r.WarmUp {
		c.nextOp = c.schedule.countDueBefore(r.WarmUp)
	}
	start = c.schedule.dueTime(c.nextOp)
	if start >= end || start > now && !c.wait(start-now) {
		return 0, false
	}
	c.nextOp++
	return start, true
}

// operationStatus returns the record status of an operation that returned err: "" for a success,
// notFound, "unfinished" if the end of the run interrupted the operation, or the kind of error.
func operationStatus(ctx context.Context, err error) string {
	switch {
	case err == nil:
		return ""
	case errors.Is(err, ErrNotFound):
		return notFound
	case ctx.Err() != nil:
		return "unfinished"
	}
	return ErrorKind(err)
}
