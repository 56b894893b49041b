package availability

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"strconv"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"cartwheel/internal/tools/bench/load"
	"cartwheel/internal/tools/bench/result"
)

const (
	maxProbes   = 1000
	minInterval = 2500 * time.Microsecond
	maxDeadline = time.Second
	// prepareClients is the number of concurrent writes of Prepare.
	prepareClients = 64
)

// schedule says when the probes of one fault start.
type schedule struct {
	probes   int
	interval time.Duration
	deadline time.Duration // of each request
}

// scheduleFor spreads probes over a fault of the given length, so that the write and the read of the last probe end
// before the fault does.
func scheduleFor(length time.Duration) schedule {
	deadline := min(length/4, maxDeadline)
	window := length - 2*deadline
	probes := int(min(max(window/minInterval, 1), maxProbes))
	return schedule{probes: probes, interval: window / time.Duration(probes), deadline: deadline}
}

// Probe measures one fault in one bucket, once for each configuration. Its runs must not overlap.
type Probe struct {
	prefix   string
	schedule schedule
	version  int // the value that the last run wrote
}

// New returns a probe for a fault of the given length. Its keys begin with prefix, which must need no escaping.
func New(prefix string, length time.Duration) *Probe {
	return &Probe{prefix: prefix, schedule: scheduleFor(length)}
}

func (p *Probe) key(i int) string { return p.prefix + "-" + strconv.Itoa(i) }

func (p *Probe) value() []byte { return []byte(strconv.Itoa(p.version)) }

// Prepare writes the probe's keys to all replicas. It returns the first error.
func (p *Probe) Prepare(ctx context.Context, access load.Access) error {
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	access.PutQuery = "w=all"
	var next atomic.Int64
	var wg sync.WaitGroup
	for i := range prepareClients {
		wg.Go(func() {
			c := access.Client(i)
			defer c.Close()
			for k := int(next.Add(1) - 1); k < p.schedule.probes && ctx.Err() == nil; k = int(next.Add(1) - 1) {
				if err := c.Put(ctx, p.key(k), p.value(), nil); err != nil {
					fail(fmt.Errorf("write %s: %w", p.key(k), err))
				}
			}
		})
	}
	wg.Wait()
	return context.Cause(ctx)
}

// Run probes the targets of access, with its queries, and blocks for at most the length of the fault. If ctx ends
// earlier, the counts are incomplete.
func (p *Probe) Run(ctx context.Context, access load.Access) *result.Availability {
	p.version++
	access.Timeout = p.schedule.deadline
	nodes := newPool(access)
	defer nodes.close()
	var counts counts
	var wg sync.WaitGroup
	wait, free := access.Waiter(ctx, false)
	defer free()
	began := time.Now()
	last := began.Add(time.Duration(p.schedule.probes) * p.schedule.interval)
	for i := range p.schedule.probes {
		// On an overloaded machine, probes that are too late to finish during the fault are left out.
		if !wait(time.Until(began.Add(time.Duration(i)*p.schedule.interval))) || time.Now().After(last) {
			break
		}
		wg.Go(func() { counts.add(p.probe(ctx, nodes, i)) })
	}
	wg.Wait()
	return &result.Availability{
		Deadline: float64(p.schedule.deadline / time.Microsecond),
		Reads:    counts.reads, Writes: counts.writes, StaleReads: result.CountStale(counts.stale, counts.checked),
	}
}

// outcome is the result of one probe.
type outcome struct {
	writeErr, readErr error
	sawWrite          bool
}

// probe writes the i-th key and reads it through another node.
func (p *Probe) probe(ctx context.Context, nodes *pool, i int) (o outcome) {
	writer, reader := load.Pair(i, nodes.size())
	want := p.value()
	o.writeErr = nodes.with(writer, func(c *load.Client) error { return c.Put(ctx, p.key(i), want, nil) })
	o.readErr = nodes.with(reader, func(c *load.Client) error {
		got, _, err := c.Get(ctx, p.key(i))
		o.sawWrite = err == nil && bytes.Equal(got, want)
		return err
	})
	if errors.Is(o.readErr, load.ErrNotFound) { // a successful response, but a stale one
		o.readErr = nil
	}
	return o
}

// counts adds up outcomes. It is safe for concurrent use.
type counts struct {
	mu             sync.Mutex
	reads, writes  result.Attempts
	checked, stale int64
}

func (c *counts) add(o outcome) {
	if errors.Is(o.writeErr, syscall.EMFILE) || errors.Is(o.readErr, syscall.EMFILE) {
		return // this process has no descriptor left, which says nothing about the cluster
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	count(&c.writes, o.writeErr)
	count(&c.reads, o.readErr)
	if o.writeErr == nil && o.readErr == nil {
		c.checked++
		if !o.sawWrite {
			c.stale++
		}
	}
}

func count(a *result.Attempts, err error) {
	a.Sent++
	if err == nil {
		a.Succeeded++
		return
	}
	if a.Errors == nil {
		a.Errors = map[string]int64{}
	}
	a.Errors[load.Kind(err)]++
}
