package load

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"cartwheel/internal/tools/bench/workload"
)

// drainTime is how long requests that are under way at the end may take.
const drainTime = time.Second

// Operate makes one operation. [ErrNotFound] is a success of a read.
type Operate func(ctx context.Context, op workload.Op) error

// Config is a load.
type Config struct {
	Access
	// Connect returns what makes the operations of the i-th client; nil: a [Client] of Access. So other stores
	// get the same load. What it returns ends with ctx.
	Connect func(ctx context.Context, i int) (Operate, error)

	Workload workload.Workload
	Keys     workload.Keys
	Sizes    workload.Sizes

	Clients  int           // with one request under way each
	Rate     float64       // operations per second of all clients in the open loop; 0: closed loop
	WarmUp   time.Duration // not recorded
	For      time.Duration // measured
	Interval time.Duration // of the time line
	Seed     uint64        // of the operations
	// Baseline is the length of the first part of For, whose operations are also reported separately; 0 for none.
	Baseline time.Duration
	// Begun is called once, when the measured part begins. It must not block. May be nil.
	Begun func()
}

// Run is one load. [New] makes one; it is used once.
type Run struct {
	Config
	start  atomic.Pointer[time.Time] // when all clients were connected; nil before
	ledger *ledger
}

// New returns a run that has not begun.
func New(c Config) *Run { return &Run{Config: c, ledger: newLedger(c)} }

// Do makes the run and blocks until it has ended. It fails if ctx ends before, or if no target answers.
func (r *Run) Do(ctx context.Context) (*Outcome, error) {
	own, cancel := context.WithCancel(ctx)
	defer cancel()
	clients, err := r.connect(own)
	if err != nil {
		return nil, err
	}
	start := time.Now()
	r.start.Store(&start)
	if r.Begun != nil {
		timer := time.AfterFunc(r.WarmUp, r.Begun)
		defer func() {
			if timer.Stop() { // on a machine so busy that it has not come to it yet, or after an end in the warm-up
				r.Begun()
			}
		}()
	}
	defer time.AfterFunc(r.WarmUp+r.For+min(drainTime, r.Timeout), cancel).Stop()
	var wg sync.WaitGroup
	for _, c := range clients {
		wg.Go(func() { c.work(own) })
	}
	wg.Wait()
	if ctx.Err() != nil {
		return nil, ctx.Err()
	}
	return r.ledger.outcome(), nil
}

// connect connects every client, each to its own target or the next that answers.
func (r *Run) connect(ctx context.Context) ([]*loader, error) {
	space, values := r.Keys.Open(), r.Sizes.Values(r.Seed)
	clients, errs := make([]*loader, r.Clients), make([]error, r.Clients)
	var wg sync.WaitGroup
	for i := range clients {
		wg.Go(func() {
			c := &loader{run: r, stream: workload.NewStream(r.Workload, space, values, r.Seed, i), schedule: schedule{i, r.Clients, r.Rate}}
			c.operate, errs[i] = r.operate(ctx, i)
			clients[i] = c
		})
	}
	wg.Wait()
	for _, err := range errs {
		if err != nil {
			return nil, fmt.Errorf("connect to a node: %w", err)
		}
	}
	return clients, nil
}

// operate returns what makes the operations of a client, connected; with an error it can connect later.
func (c Config) operate(ctx context.Context, i int) (do Operate, err error) {
	if c.Connect != nil {
		return c.Connect(ctx, i)
	}
	to := c.Client(i)
	for range c.Targets {
		if err = to.Connect(ctx); err == nil {
			break
		}
	}
	return func(ctx context.Context, op workload.Op) error {
		var vclock []byte
		var found error
		if op.Kind == workload.Get || op.Kind == workload.Update {
			_, vclock, found = to.Get(ctx, KeyName(op.Key))
			if op.Kind == workload.Get || found != nil && !errors.Is(found, ErrNotFound) {
				return found
			}
		}
		if err := to.Put(ctx, KeyName(op.Key), op.Value, vclock); err != nil {
			if errors.Is(err, ErrNotFound) { // which is no success of a write
				return Status(404)
			}
			return err
		}
		return found
	}, err
}

// KeyName returns the name of key i, 0 <= i: "user" and at least ten digits, as in user0000000042.
func KeyName(i int64) string {
	b := []byte("user0000000000")
	for at := len(b) - 1; i > 0 && at >= len("user"); at-- {
		b[at] += byte(i % 10)
		i /= 10
	}
	return string(b)
}

// pauses are those between attempts to reach a store that does not answer: after the first failure in a row there is
// none, and then each is twice as long as the one before.
type pauses struct{ next time.Duration }

const (
	firstPause = 5 * time.Millisecond
	lastPause  = 500 * time.Millisecond
)

// after returns the pause after an operation.
func (p *pauses) after(err error) (pause time.Duration) {
	if _, answered := errors.AsType[Status](err); err == nil || answered || errors.Is(err, ErrNotFound) {
		p.next = 0
		return 0
	}
	pause = p.next
	p.next = min(max(2*p.next, firstPause), lastPause)
	return pause
}

// loader is one client of a run. One goroutine uses it.
type loader struct {
	run      *Run
	operate  Operate
	stream   *workload.Stream
	schedule schedule
	k        int64 // operations of the schedule that were begun, or are not to be
	wait     func(time.Duration) bool
	pauses   pauses
	batch    []record
	handed   time.Duration // when the last batch was handed in
}

// now returns the time since the start.
func (r *Run) now() time.Duration { return time.Since(*r.start.Load()) }

// work makes operations until the run ends.
func (c *loader) work(ctx context.Context) {
	r := c.run
	var free func()
	c.wait, free = r.Waiter(ctx, r.Rate > 0)
	defer free()
	for {
		begin, ok := c.next()
		if !ok {
			break
		}
		op := c.stream.Next()
		err := c.operate(ctx, op)
		c.stream.Done(op)
		end := r.now()
		c.batch = append(c.batch, record{op.Kind, begin, end, fate(ctx, err)})
		if len(c.batch) >= batchSize || end-c.handed > batchTime {
			r.ledger.addBatch(c.batch)
			c.batch, c.handed = c.batch[:0], end
		}
		if pause := c.pauses.after(err); pause > 0 && !c.wait(pause) {
			break
		}
	}
	r.ledger.addBatch(c.batch)
	if r.Rate > 0 {
		r.ledger.leave(c.schedule.before(r.WarmUp+r.For) - max(c.k, c.schedule.before(r.WarmUp)))
	}
}

// next blocks until the client is to begin an operation and returns the moment that its latency
// counts from, or false at the end of the run.
func (c *loader) next() (begin time.Duration, ok bool) {
	r := c.run
	now, end := r.now(), r.WarmUp+r.For
	if r.Rate == 0 || now >= end {
		return now, now < end
	}
	// The backlog of the warm-up ends with it: worked off in the measured time, it would take the place of
	// operations that count, and count for nothing itself.
	if now >= r.WarmUp && c.schedule.due(c.k) < r.WarmUp {
		c.k = c.schedule.before(r.WarmUp)
	}
	begin = c.schedule.due(c.k)
	if begin >= end || begin > now && !c.wait(begin-now) {
		return 0, false
	}
	c.k++
	return begin, true
}

// fate names what became of an operation: "" for a success.
func fate(ctx context.Context, err error) string {
	switch {
	case err == nil:
		return ""
	case errors.Is(err, ErrNotFound):
		return notFound
	case ctx.Err() != nil:
		return "unfinished"
	}
	return Kind(err)
}
