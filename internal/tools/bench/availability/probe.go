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

	"cartwheel/internal/base/concurrent"
	"cartwheel/internal/tools/bench/load"
	"cartwheel/internal/tools/bench/result"
)

const (
	maxProbes   = 1000
	minInterval = 2500 * time.Microsecond
	maxDeadline = time.Second
	// prepareClients is the number of concurrent writes in Prepare.
	prepareClients = 64
)

// schedule determines how many probes run during one fault, and when they start.
type schedule struct {
	probes   int
	interval time.Duration
	deadline time.Duration // timeout of each request
}

// scheduleFor spreads probes evenly over a fault of the given length, so that the write and the
// read of the last probe finish before the fault ends.
func scheduleFor(length time.Duration) schedule {
	deadline := min(length/4, maxDeadline)
	window := length - 2*deadline
	probes := int(min(max(window/minInterval, 1), maxProbes))
	return schedule{probes: probes, interval: window / time.Duration(probes), deadline: deadline}
}

// Probe measures availability during one fault in one bucket. Its Run method is called once for
// each configuration, and the calls must not overlap.
type Probe struct {
	prefix   string
	schedule schedule
	version  int // incremented by each run, and written as the value
}

// New returns a probe for a fault of the given length. The probe's keys start with prefix, which
// must not need URL escaping.
func New(prefix string, length time.Duration) *Probe {
	return &Probe{prefix: prefix, schedule: scheduleFor(length)}
}

func (p *Probe) keyName(i int) string { return p.prefix + "-" + strconv.Itoa(i) }

// currentValue returns the value that the current run writes. The value differs for each run, so a
// value left by an earlier run counts as stale.
func (p *Probe) currentValue() []byte { return []byte(strconv.Itoa(p.version)) }

// Prepare writes the probe's keys to all replicas. It returns the first error.
func (p *Probe) Prepare(ctx context.Context, access load.Access) error {
	access.PutQuery = "w=all"
	var next atomic.Int64
	return concurrent.Each(ctx, prepareClients, prepareClients, func(ctx context.Context, i int) error {
		c := access.Client(i)
		defer c.Close()
		for k := int(next.Add(1) - 1); k < p.schedule.probes && ctx.Err() == nil; k = int(next.Add(1) - 1) {
			if err := c.Put(ctx, p.keyName(k), p.currentValue(), nil); err != nil {
				return fmt.Errorf("write %s: %w", p.keyName(k), err)
			}
		}
		return nil
	})
}

// Run probes the targets of access with its query parameters, and blocks for at most the length of
// the fault. It returns how many reads and writes succeeded, and how many reads were stale. If ctx
// is canceled earlier, the counts are incomplete.
func (p *Probe) Run(ctx context.Context, access load.Access) *result.Availability {
	p.version++
	access.Timeout = p.schedule.deadline
	nodes := newClientPool(access)
	defer nodes.close()
	var counts counts
	var wg sync.WaitGroup
	wait, release := access.Waiter(ctx, false)
	defer release()
	start := time.Now()
	lastStart := start.Add(time.Duration(p.schedule.probes) * p.schedule.interval)
	for i := range p.schedule.probes {
		// On an overloaded machine, skip the probes that would start too late to finish during the
		// fault.
		if !wait(time.Until(start.Add(time.Duration(i)*p.schedule.interval))) || time.Now().After(lastStart) {
			break
		}
		wg.Go(func() { counts.add(p.writeAndRead(ctx, nodes, i)) })
	}
	wg.Wait()
	stale := result.NewStaleReads(counts.stale, counts.checked)
	if access.Zones != nil {
		stale.DivideByZone(counts.sameZoneStale, counts.sameZoneChecked)
	}
	return &result.Availability{
		Deadline: float64(p.schedule.deadline / time.Microsecond),
		Reads:    counts.reads, Writes: counts.writes, StaleReads: stale,
	}
}

// outcome is the result of one probe.
type outcome struct {
	writeErr, readErr error
	sawWrite          bool
	sameZone          bool // the read went to the zone of the write
}

// writeAndRead runs the i-th probe: it writes the i-th key through one node and reads the key
// through another node.
func (p *Probe) writeAndRead(ctx context.Context, nodes *clientPool, i int) (o outcome) {
	writer, reader, sameZone := nodes.access.ProbePair(i)
	o.sameZone = sameZone
	want := p.currentValue()
	o.writeErr = nodes.withClient(writer, func(c *load.Client) error { return c.Put(ctx, p.keyName(i), want, nil) })
	o.readErr = nodes.withClient(reader, func(c *load.Client) error {
		got, _, err := c.Get(ctx, p.keyName(i))
		o.sawWrite = err == nil && bytes.Equal(got, want)
		return err
	})
	if errors.Is(o.readErr, load.ErrNotFound) { // The read succeeded, but it is stale.
		o.readErr = nil
	}
	return o
}

// counts accumulates the outcomes of probes. It is safe for concurrent use.
type counts struct {
	mu             sync.Mutex
	reads, writes  result.Attempts
	checked, stale int64

	sameZoneChecked, sameZoneStale int64
}

// add counts the write and the read of one probe. The read is checked for staleness only if both
// requests succeeded. A probe that failed because this process ran out of file descriptors is
// ignored.
func (c *counts) add(o outcome) {
	if errors.Is(o.writeErr, syscall.EMFILE) || errors.Is(o.readErr, syscall.EMFILE) {
		// This process has run out of file descriptors, which is no failure of the cluster.
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	countAttempt(&c.writes, o.writeErr)
	countAttempt(&c.reads, o.readErr)
	if o.writeErr != nil || o.readErr != nil {
		return
	}
	var stale int64
	if !o.sawWrite {
		stale = 1
	}
	c.checked++
	c.stale += stale
	if o.sameZone {
		c.sameZoneChecked++
		c.sameZoneStale += stale
	}
}

// countAttempt adds one request to a: as a success if err is nil, and otherwise under the kind of
// its error.
func countAttempt(a *result.Attempts, err error) {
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
