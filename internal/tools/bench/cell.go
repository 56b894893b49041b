package bench

import (
	"context"
	"sync"
	"time"

	"cartwheel/client"
	"cartwheel/internal/base/timeutil"
	"cartwheel/internal/tools/bench/load"
	"cartwheel/internal/tools/bench/result"
)

// interval returns that of the time line: a round one that gives up to 60 points.
func interval(length time.Duration) time.Duration {
	const points = 60
	for _, d := range []time.Duration{
		100 * time.Millisecond, 200 * time.Millisecond, 500 * time.Millisecond,
		time.Second, 2 * time.Second, 5 * time.Second, 10 * time.Second, 30 * time.Second, time.Minute, 5 * time.Minute,
	} {
		if length <= points*d {
			return d
		}
	}
	return 30 * time.Minute
}

// cell measures one configuration.
func (r *Run) cell(ctx context.Context, bucket string, members int, levels result.Levels) (cell result.Cell, err error) {
	cell = result.Cell{Name: Name(levels), Levels: levels, Overlap: overlap(levels), Seconds: r.cfg.For.Seconds()}
	cell.EffectiveR, cell.EffectiveW = effective(levels)
	access := r.cfg.access(r.plan.addresses, bucket)
	access.GetQuery, access.PutQuery = Queries(levels)
	if err := r.apply(ctx, access, &cell); err != nil {
		return cell, err
	}
	if len(r.cfg.During) > 0 {
		r.awaitCalm(ctx)
	}
	if r.cfg.Staleness {
		r.phase("measuring stale reads")
		if err := r.staleness(ctx, access, members, &cell); err != nil {
			return cell, err
		}
	}
	return cell, ctx.Err()
}

// load returns that of every cell.
func (r *Run) load(access load.Access) load.Config {
	return load.Config{
		Access: access, Workload: r.plan.workload, Keys: r.plan.keys, Sizes: r.plan.sizes,
		Clients: r.cfg.Clients, Rate: r.cfg.Rate, WarmUp: r.cfg.WarmUp, For: r.cfg.For, Interval: interval(r.cfg.For), Seed: r.cfg.Seed,
	}
}

// apply carries out the load, with its faults, and reads what it uses.
func (r *Run) apply(ctx context.Context, access load.Access, cell *result.Cell) error {
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	var wg sync.WaitGroup
	begun := make(chan struct{})
	whenBegun := func(do func()) {
		wg.Go(func() {
			select {
			case <-begun:
				do()
			case <-ctx.Done():
			}
		})
	}
	var before reading
	whenBegun(func() { before = r.meter.read(ctx) })
	var faultErr error
	c := r.load(access)
	if len(r.cfg.During) > 0 {
		c.Baseline = faultLength(r.cfg.For, len(r.cfg.During))
		whenBegun(func() {
			show := func(words string) { r.set(func() { r.now.Fault = words }) }
			observe := func(i int) *result.Availability {
				probed := access
				probed.Targets = r.faults.planned[i].addresses()
				return r.probes[i].Run(ctx, probed)
			}
			if cell.Events, faultErr = r.faults.drive(ctx, r.cfg.For, show, observe); faultErr != nil {
				stop() // a measurement without its faults would say less than it seems to
			}
		})
	}
	c.Begun = func() { close(begun) }
	l := load.New(c)
	r.set(func() { r.running = l })
	out, err := l.Do(ctx)
	r.set(func() { r.running = nil })
	after := r.meter.read(ctx)
	if err != nil {
		stop()
	}
	wg.Wait() // a node that is being started may take longer than the load
	if faultErr != nil {
		return faultErr // before ctx's own: what could not be undone must be said
	}
	if err != nil {
		return err
	}
	cell.Ops, cell.BeforeFaults, cell.Timeline = out.Ops, out.Baseline, out.Timeline
	cell.Nodes, cell.Generator = r.meter.between(before, after)
	return nil
}

// calmWithin bounds the wait for the nodes after faults.
const calmWithin = time.Minute

// awaitCalm waits until all nodes serve and have delivered their hints, so that stale reads are counted on a healthy cluster.
func (r *Run) awaitCalm(ctx context.Context) {
	r.phase("waiting for the cluster to recover")
	r.awaitNodes(ctx, calm)
}

// awaitRepair waits until anti-entropy has repaired the writes that a node has missed. Otherwise the next configuration's
// reads would find differing replicas, and need a second round trip.
func (r *Run) awaitRepair(ctx context.Context) {
	r.phase("waiting for the repair of missed writes")
	r.awaitNodes(ctx, func(v *client.Cluster) bool { return len(v.Repair.Dirty) == 0 })
}

// awaitNodes waits until the condition holds for every node, but at most calmWithin.
func (r *Run) awaitNodes(ctx context.Context, condition func(*client.Cluster) bool) {
	ctx, cancel := context.WithTimeout(ctx, calmWithin)
	defer cancel()
	for _, n := range r.meter.nodes {
		for {
			if v, err := r.cfg.ask(ctx, n.URL); err == nil && condition(v) {
				break
			}
			if timeutil.Sleep(ctx, preparePause) != nil {
				return
			}
		}
	}
}

// calm reports whether a node has nothing left to do for others.
func calm(v *client.Cluster) bool { return serving(v) && v.Repair.HintsPending == 0 }

// serving reports whether a node is ready and sees all members up.
func serving(v *client.Cluster) bool {
	for _, m := range v.Members {
		if !m.Alive {
			return false
		}
	}
	return v.Ready
}
