package load

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"cartwheel/internal/tools/bench/workload"
)

// drainTime is the default of Config.Drain.
const drainTime = time.Second

// errSiblings is the result of an operation whose read returned siblings, which counts as a success.
var errSiblings = errors.New("load: the key has siblings")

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
	Drain    time.Duration // how long the operations in flight at the end may take; by default 1 s, or Timeout if less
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
	schedule schedule

	stoppedAt atomic.Pointer[time.Duration] // since the start; nil unless Stop was called

	sentByKind [workload.NumKinds]atomic.Int64 // counted only in an open loop

	inBaseline   atomic.Int64  // the clients that may still execute an operation of the baseline
	baselineDone chan struct{} // closed when inBaseline reaches 0
}

// New returns a run that has not started yet.
func New(c Config) *Run {
	c.Rotation = c.NewRotation()
	r := &Run{Config: c, recorder: newRecorder(c), schedule: schedule{rate: c.Rate}, baselineDone: make(chan struct{})}
	r.inBaseline.Store(int64(c.Clients))
	return r
}

// BaselineDone returns a channel that is closed once all operations of the baseline have finished. A
// fault that starts later cannot affect the baseline.
func (r *Run) BaselineDone() <-chan struct{} { return r.baselineDone }

// Stop ends the measurement now, for a load that must last as long as some other work. It does not
// block: Do returns the outcome once the operations in flight have finished. Call Stop only after
// the warm-up and the baseline have ended.
func (r *Run) Stop() { r.stoppedAt.CompareAndSwap(nil, new(r.elapsed())) }

// end returns the time since the start at which the measurement ends.
func (r *Run) end() time.Duration {
	planned := r.WarmUp + r.For
	if stoppedAt := r.stoppedAt.Load(); stoppedAt != nil {
		return min(planned, *stoppedAt)
	}
	return planned
}

// Do generates the load and blocks until the run has finished. It fails if ctx is canceled, or if a
// client cannot connect to any target. A timeout is no failure if another client has connected.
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
	defer time.AfterFunc(r.WarmUp+r.For+cmp.Or(r.Drain, min(drainTime, r.Timeout)), cancel).Stop()
	var wg sync.WaitGroup
	for _, c := range clients {
		wg.Go(func() { c.runOperations(runCtx) })
	}
	wg.Wait()
	if ctx.Err() != nil {
		return nil, ctx.Err()
	}
	r.recorder.length = r.end() - r.WarmUp
	if r.started.Load() > r.MaxOps {
		r.recorder.length = min(r.recorder.length, r.elapsed()-r.WarmUp)
	}
	return r.recorder.buildOutcome(), nil
}

// connectWorkers creates one worker for each client and connects them concurrently. Each worker
// connects to its own target, or to the next target that accepts the connection.
func (r *Run) connectWorkers(ctx context.Context) ([]*worker, error) {
	space, values := r.Keys.NewSpace(), r.Sizes.Values(r.Seed)
	clients, errs := make([]*worker, r.Clients), make([]error, r.Clients)
	var wg sync.WaitGroup
	for i := range clients {
		wg.Go(func() {
			c := &worker{run: r, stream: workload.NewStream(r.Workload, space, values, r.Seed, i)}
			c.operate, errs[i] = r.connectClient(ctx, i)
			clients[i] = c
		})
	}
	wg.Wait()

	// Busy nodes may not accept thousands of connections in time. Those clients connect on demand.
	isReachable := slices.Contains(errs, nil)
	for i, err := range errs {
		connectsLater := isReachable && clients[i].operate != nil && os.IsTimeout(err)
		if err != nil && !connectsLater {
			return nil, fmt.Errorf("connect to a node: %w", err)
		}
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
	c.DataType = c.Workload.DataType()
	client := c.Client(i)
	for range c.Targets {
		if err = client.Connect(ctx); err == nil {
			break
		}
	}
	if c.Routing != nil {
		client.Close() // The node would close a connection that carries no requests.
	}
	client.shareLink()
	if c.DataType != "" {
		return c.newTypedClient(client, i).operate, err
	}
	return func(ctx context.Context, op workload.Op) error {
		var vclock []byte
		var readErr error
		if op.Kind == workload.Get || op.Kind == workload.Update {
			_, vclock, readErr = client.Get(ctx, KeyName(op.Key))
			if readErr == nil && client.HasSiblings() {
				readErr = errSiblings
			}
			if op.Kind == workload.Get || !isSuccess(readErr) {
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

// isSuccess reports whether an operation that returned err counts as served.
func isSuccess(err error) bool {
	return err == nil || errors.Is(err, ErrNotFound) || errors.Is(err, errSiblings)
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
	if _, responded := errors.AsType[StatusError](err); responded || isSuccess(err) {
		p.next = 0
		return 0
	}
	pause = p.next
	p.next = min(max(2*p.next, minBackoff), maxBackoff)
	return pause
}

// worker is one client of a run. Only one goroutine uses it.
type worker struct {
	run          *Run
	operate      Operate
	stream       *workload.Stream
	leftBaseline bool
	wait         func(time.Duration) bool
	backoff      backoff
	batch        []record
	lastFlush    time.Duration // when the last batch was passed to the recorder
}

// elapsed returns the time since all clients were connected.
func (r *Run) elapsed() time.Duration { return time.Since(*r.start.Load()) }

// runOperations executes and records operations until the run ends, and backs off while the store
// does not respond.
func (c *worker) runOperations(ctx context.Context) {
	r := c.run
	var release func()
	c.wait, release = r.Waiter(ctx, r.Rate > 0)
	defer release()
	defer c.leaveBaseline()
	for {
		due, ok := c.awaitNextOp()
		if !ok {
			break
		}
		op := c.stream.Next()
		sent, isFirst := due, false
		if r.Rate > 0 {
			sent = r.elapsed()
			isFirst = r.sentByKind[op.Kind].Add(1) <= int64(max(len(r.Targets), 1))
		}
		err := c.operate(ctx, op)
		c.stream.Done(op)
		end := r.elapsed()
		c.batch = append(c.batch, record{op.Kind, due, sent, end, operationStatus(ctx, err), isFirst})
		if len(c.batch) >= batchSize || end-c.lastFlush > batchTime {
			r.recorder.addBatch(c.batch)
			c.batch, c.lastFlush = c.batch[:0], end
		}
		if pause := c.backoff.pauseAfter(err); pause > 0 && !c.wait(pause) {
			break
		}
	}
	r.recorder.addBatch(c.batch)
}

// awaitNextOp blocks until the worker's next operation is due, and returns that time, from which the
// operation's latency counts. It returns false at the end of the run.
func (c *worker) awaitNextOp() (due time.Duration, ok bool) {
	r := c.run
	now, end := r.elapsed(), r.end()
	if r.MaxOps > 0 && now >= r.WarmUp && r.started.Add(1) > r.MaxOps {
		return 0, false
	}

	due = now
	if r.Rate > 0 {
		due = r.schedule.claim(r.startOfPart(now))
	}
	if due >= r.WarmUp+r.Baseline {
		c.leaveBaseline()
	}

	if max(now, due) >= end {
		return 0, false
	}

	isDue := due <= now || c.wait(due-now)
	return due, isDue && due < r.end() // Stop may have moved the end during the wait.
}

// startOfPart returns the start of the warm-up, of the baseline or of the rest of the run, whichever
// contains the time now. The backlog of an earlier part stays unsent, because it would displace the
// operations of the current part.
func (r *Run) startOfPart(now time.Duration) time.Duration {
	switch {
	case now >= r.WarmUp+r.Baseline:
		return r.WarmUp + r.Baseline
	case now >= r.WarmUp:
		return r.WarmUp
	}
	return 0
}

// leaveBaseline records that the worker has finished its last operation of the baseline.
func (c *worker) leaveBaseline() {
	if c.leftBaseline {
		return
	}

	c.leftBaseline = true
	if c.run.inBaseline.Add(-1) == 0 {
		close(c.run.baselineDone)
	}
}

// operationStatus returns the record status of an operation that returned err: "" for a success,
// notFound, siblings, "unfinished" if the end of the run interrupted the operation, or the kind of error.
func operationStatus(ctx context.Context, err error) string {
	switch {
	case err == nil:
		return ""
	case errors.Is(err, ErrNotFound):
		return notFound
	case errors.Is(err, errSiblings):
		return siblings
	case ctx.Err() != nil:
		return "unfinished"
	}
	return ErrorKind(err)
}
