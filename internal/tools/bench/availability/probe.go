package availability

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"sync"
	"syscall"
	"time"

	"cartwheel/internal/base/concurrent"
	"cartwheel/internal/base/timeutil"
	"cartwheel/internal/tools/bench/load"
	"cartwheel/internal/tools/bench/result"
	"cartwheel/internal/tools/bench/workload"
)

// prepareClients is the number of concurrent writes in Prepare.
const prepareClients = 64

// Config describes the probes of one fault.
type Config struct {
	Prefix   string        // starts the names of the keys; must be new to the bucket, and need no URL escaping
	Length   time.Duration // of the fault
	Rate     float64       // the most operations per second, or 0 for no limit
	Workload workload.Workload
	Majority []string // the targets on the majority side, if the fault is a network partition
}

// Probe measures availability during one fault. Call Prepare before the fault, and then Run once.
type Probe struct {
	Config
	schedule schedule
}

// New returns a probe that has not written its keys yet.
func New(c Config) *Probe { return &Probe{Config: c, schedule: scheduleFor(c.Length, c.Rate)} }

func (p *Probe) storedKey(i int) string { return p.Prefix + "-stored-" + strconv.Itoa(i) }

func (p *Probe) writtenKey(i int) string { return p.Prefix + "-written-" + strconv.Itoa(i) }

// Prepare writes the probe's keys to all replicas. It retries like [load.Retry], and returns the
// first lasting error.
func (p *Probe) Prepare(ctx context.Context, access load.Access) error {
	var keys []string
	for i := range p.schedule.probes {
		keys = append(keys, p.storedKey(i))
		if !p.Workload.Has(workload.Insert) {
			keys = append(keys, p.writtenKey(i))
		}
	}

	access.PutQuery = "w=all"
	access.DataType = p.Workload.DataType()
	pool := access.NewPool()
	defer pool.Close()

	pacer := load.NewPacer(p.Rate)
	return concurrent.Each(ctx, len(keys), prepareClients, func(ctx context.Context, i int) error {
		if !pacer.Admit(ctx, 1) {
			return ctx.Err()
		}

		c, release := pool.Borrow(i % len(access.Targets))
		defer release()
		if err := load.Retry(ctx, func() error { return p.store(ctx, c, keys[i], beforeFault, nil) }); err != nil {
			return fmt.Errorf("write %s: %w", keys[i], err)
		}
		return nil
	})
}

// Run probes the targets of access with its query parameters, and blocks for about the length of the
// fault. The fault must last until Run returns. If ctx is canceled, the counts are incomplete.
func (p *Probe) Run(ctx context.Context, access load.Access) *result.Availability {
	access.Timeout = p.schedule.deadline
	access.DataType = p.Workload.DataType()
	pool := access.NewPool()
	defer pool.Close()

	outcomes := make([]outcome, p.schedule.probes)
	var wg sync.WaitGroup
	start := time.Now()
	for i := range outcomes {
		due := start.Add(time.Duration(i) * p.schedule.interval)
		if timeutil.Sleep(ctx, time.Until(due)) != nil {
			outcomes = outcomes[:i]
			break
		}

		o := &outcomes[i]
		o.writer, o.reader, o.sameZone = access.ProbePair(i)
		o.storedReader = i % len(access.Targets)
		wg.Go(func() { o.readErr = p.readStored(ctx, pool, o.storedReader, p.storedKey(i)) })
		wg.Go(func() { p.writeAndReadBack(ctx, pool, p.writtenKey(i), o) })
	}
	wg.Wait()

	counted := countOutcomes(outcomes, access.Zones != nil)
	counted.Deadline = float64(p.schedule.deadline / time.Microsecond)
	if len(p.Majority) > 0 {
		counted.Majority = countSide(outcomes, func(target int) bool { return slices.Contains(p.Majority, access.Targets[target]) })
		counted.Majority.Deadline = counted.Deadline
	}
	return counted
}

// outcome is the result of one probe.
type outcome struct {
	writer, reader int // the targets of the write and of its read
	storedReader   int // the target of the read of a stored key
	sameZone       bool

	readErr, writeErr, readBackErr error
	sawWrite                       bool
}

func (p *Probe) readStored(ctx context.Context, pool *load.Pool, target int, key string) error {
	return p.attempt(ctx, pool, target, func(c *load.Client) error {
		_, _, err := c.Get(ctx, key)
		return err
	})
}

// writeAndReadBack writes a key through one node. If that succeeds, it reads the key through another.
func (p *Probe) writeAndReadBack(ctx context.Context, pool *load.Pool, key string, o *outcome) {
	o.writeErr = p.attempt(ctx, pool, o.writer, func(c *load.Client) error { return p.write(ctx, c, key) })
	if o.writeErr != nil {
		return
	}

	o.readBackErr = p.attempt(ctx, pool, o.reader, func(c *load.Client) (err error) {
		o.sawWrite, err = p.readBack(ctx, c, key)
		return err
	})
}

// attempt executes one operation, whose requests together must meet the deadline.
func (p *Probe) attempt(ctx context.Context, pool *load.Pool, target int, operation func(*load.Client) error) error {
	c, release := pool.Borrow(target)
	defer release()

	// Connecting has a time limit of its own. The probes open many connections at once, and their TLS
	// handshakes are no effect of the fault.
	if err := c.Connect(ctx); err != nil {
		return err
	}

	start := time.Now()
	err := operation(c)
	switch {
	case time.Since(start) > p.schedule.deadline:
		return load.ErrTimeout
	case errors.Is(err, load.ErrNotFound):
		return load.StatusError(http.StatusNotFound)
	}
	return err
}

// countOutcomes sums up the probes. If byZone is set, it also divides the stale reads by zone.
func countOutcomes(outcomes []outcome, byZone bool) *result.Availability {
	var a result.Availability
	var stale, staleInZone, readsInZone int64
	for _, o := range outcomes {
		countAttempt(&a.Reads, o.readErr)
		countAttempt(&a.Writes, o.writeErr)
		if o.writeErr != nil {
			continue
		}

		countAttempt(&a.ReadBacks, o.readBackErr)
		if o.readBackErr != nil {
			continue
		}

		if !o.sawWrite {
			stale++
		}
		if o.sameZone {
			readsInZone++
		}
		if o.sameZone && !o.sawWrite {
			staleInZone++
		}
	}

	a.StaleReads = result.NewStaleReads(stale, a.ReadBacks.Succeeded)
	if byZone {
		a.StaleReads.DivideByZone(staleInZone, readsInZone)
	}
	return &a
}

// countSide sums up the requests that stayed on one side of a network partition.
func countSide(outcomes []outcome, isOnSide func(target int) bool) *result.Availability {
	var a result.Availability
	var stale int64
	for _, o := range outcomes {
		if isOnSide(o.storedReader) {
			countAttempt(&a.Reads, o.readErr)
		}
		if !isOnSide(o.writer) {
			continue
		}

		countAttempt(&a.Writes, o.writeErr)
		if o.writeErr != nil || !isOnSide(o.reader) {
			continue
		}

		countAttempt(&a.ReadBacks, o.readBackErr)
		if o.readBackErr == nil && !o.sawWrite {
			stale++
		}
	}

	a.StaleReads = result.NewStaleReads(stale, a.ReadBacks.Succeeded)
	return &a
}

// countAttempt adds one operation that returned err to a.
func countAttempt(a *result.Attempts, err error) {
	if errors.Is(err, syscall.EMFILE) { // This process lacks file descriptors, which is no failure of the cluster.
		a.Unsent++
		return
	}

	a.Sent++
	if err == nil {
		a.Succeeded++
		return
	}
	if a.Errors == nil {
		a.Errors = map[string]int64{}
	}
	a.Errors[load.ErrorKind(err)]++
}
