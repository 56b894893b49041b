package bench

import (
	"context"
	"sync"
	"time"

	"cartwheel/client"
	"cartwheel/internal/base/timeutil"
	"cartwheel/internal/tools/bench/availability"
	"cartwheel/internal/tools/bench/load"
	"cartwheel/internal/tools/bench/result"
)

// timelineInterval returns the shortest round interval that divides a measurement of the given
// length into at most 60 points.
func timelineInterval(length time.Duration) time.Duration {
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

// measureConfiguration runs the load with one combination of N, R and W, once for each selected kind of write. If the
// run injects faults, it then waits for the cluster to recover. Finally it measures stale reads if Config.Staleness is set.
func (r *Run) measureConfiguration(ctx context.Context, s bucketGroup, cluster result.Cluster, levels result.Levels) (cell result.Cell, err error) {
	cell = result.Cell{Name: ConfigurationName(levels), Levels: levels, Overlap: quorumsOverlap(levels, cluster), Seconds: r.cfg.For.Seconds()}
	cell.EffectiveR, cell.EffectiveW = effectiveQuorums(levels, cluster)
	if s.load.step == stepLinearizable { // Its majority is never local.
		size := majority(cell.Replicas(cluster))
		cell.EffectiveR, cell.EffectiveW, cell.Overlap = size, size, true
	}
	cell.OverlapInZone = !cell.Overlap && quorumsOverlapInZone(levels)
	access := r.cfg.bucketAccess(r.plan.addresses, s.bucket)
	access.Zones = r.zones
	access.GetQuery, access.PutQuery = QueryStrings(levels)
	access, cell.Consistency = s.load.step.applyTo(access), string(s.load.step)
	cell.Tolerates = cell.ToleratedFailures(cluster)
	routed, err := r.routedAccess(ctx, access, s.n)
	if err != nil {
		return cell, err
	}
	if err := r.measureWrites(ctx, s, routed, &cell); err != nil {
		return cell, err
	}
	if len(r.cfg.During) > 0 {
		r.awaitRecovery(ctx)
	}
	if r.cfg.Staleness {
		r.setPhase("measuring stale reads")
		r.beginStage(r.cfg.StalenessFor)
		if err := r.measureStaleness(ctx, access, cluster, &cell); err != nil {
			return cell, err
		}
	}
	if err := ctx.Err(); err != nil {
		return cell, err
	}
	return cell, r.cfg.checkNUnchanged(ctx, cluster)
}

// loadConfig returns the parameters of the load, which are the same for every configuration except
// for access.
func (r *Run) loadConfig(l loadPlan, access load.Access) load.Config {
	return load.Config{
		Access: access, Workload: l.workload, Keys: l.keys, Sizes: l.sizes, Elements: l.elements,
		Clients: r.cfg.Clients, Rate: r.cfg.Rate, WarmUp: r.cfg.WarmUp, For: r.cfg.For, Interval: timelineInterval(r.cfg.For),
		Drain: r.cfg.Timeout, Seed: r.roundSeed(),
	}
}

// runLoad runs the load of one configuration and injects the planned faults, except in the additional load below /v1. It stores the
// latencies, the fault events and the resource usage in cell. If a fault cannot be injected or
// undone, it aborts the load and returns that error.
func (r *Run) runLoad(ctx context.Context, planned loadPlan, access load.Access, cell *result.Cell) error {
	c := r.loadConfig(planned, access)
	var probes []*availability.Probe
	if access.V1 && !r.measuresOnlyV1() {
		c.For /= v1TimeDivisor
	} else if len(r.cfg.During) > 0 {
		c.Baseline = faultLength(r.cfg.For, len(r.cfg.During))
		var err error
		if probes, err = r.prepareProbes(ctx, planned, access); err != nil {
			return err
		}
	}

	measuring := make(chan struct{})
	c.OnMeasurementStart = func() { close(measuring) }
	l := load.New(c)

	ctx, stop := context.WithCancel(ctx)
	defer stop()
	var wg sync.WaitGroup
	afterWarmUp := func(do func()) {
		wg.Go(func() {
			select {
			case <-measuring:
				do()
			case <-ctx.Done():
			}
		})
	}
	var before, beforeFaults usageSample
	afterWarmUp(func() { before = r.meter.takeSample(ctx) })
	var faultErr error
	if c.Baseline > 0 {
		sampleAfter := c.Baseline * 3 / 4 // A killed node can no longer report its CPU time.
		afterWarmUp(func() {
			if timeutil.Sleep(ctx, sampleAfter) == nil {
				beforeFaults = r.meter.takeSample(ctx)
			}
		})
		afterWarmUp(func() {
			if cell.Events, faultErr = r.injectFaults(ctx, l, access, probes); faultErr != nil {
				// Abort the load, because results without the requested faults would be misleading.
				stop()
			}
		})
	}
	r.beginStage(c.WarmUp + c.For)
	r.withLock(func() { r.currentLoad = l })
	out, err := l.Do(ctx)
	r.withLock(func() { r.currentLoad = nil })
	after := r.meter.takeSample(ctx)
	if err != nil {
		stop()
	}
	wg.Wait() // Restarting a node may take longer than the load.
	if faultErr != nil {
		// This error takes precedence over a cancellation, because the user must learn of a fault
		// that could not be undone.
		return faultErr
	}
	if err != nil {
		return err
	}
	cell.Ops, cell.BeforeFaults, cell.Timeline = out.Ops, out.Baseline, out.Timeline
	cell.Nodes, cell.Generator = r.meter.usageBetween(before, after)
	for _, name := range r.unmonitored { // Without these entries, a partial sum would pass for the cluster's CPU time.
		cell.Nodes = append(cell.Nodes, result.Usage{Name: name})
	}

	if c.Baseline == 0 {
		beforeFaults = after
	}
	if len(r.unmonitored) == 0 { // Otherwise the work of a node could pass for that of another program.
		cell.MachineLoad = machineLoadBetween(before, beforeFaults)
	}
	return nil
}

// injectFaults injects the planned faults during the load l, and runs one of the probes during each
// fault. The load avoids a killed or paused node, or else all of its clients would soon wait for it.
func (r *Run) injectFaults(ctx context.Context, l *load.Run, access load.Access, probes []*availability.Probe) ([]result.Event, error) {
	injector := *r.faults
	injector.beforeFault = func(f fault) {
		<-l.BaselineDone() // The load has started, and it closes the channel even if it is canceled.
		l.Rotation.Avoid(f.stoppedAmong(r.targetNames))
	}
	injector.awaitRecovery = func(ctx context.Context) {
		r.awaitNodes(ctx, isServing)
		l.Rotation.Avoid(nil)
	}

	show := func(description string) { r.withLock(func() { r.progress.Fault = description }) }
	observe := func(i int) *result.Availability {
		access.Targets = injector.planned[i].reachable
		return probes[i].Run(ctx, access)
	}
	return injector.injectAll(ctx, r.cfg.For, show, observe)
}

// recoveryTimeout limits each wait for the cluster to recover from faults.
const recoveryTimeout = time.Minute

// awaitRecovery waits until all nodes serve requests and have delivered their hints, so that stale
// reads are measured on a healthy cluster. It gives up silently after recoveryTimeout.
func (r *Run) awaitRecovery(ctx context.Context) {
	r.setPhase("waiting for the cluster to recover")
	r.awaitNodes(ctx, hasRecovered)
}

// awaitRepair waits until anti-entropy has repaired the writes that a node has missed. Otherwise
// the next configuration's reads would find differing replicas, and need a second round trip. It
// gives up silently after recoveryTimeout.
func (r *Run) awaitRepair(ctx context.Context) {
	r.setPhase("waiting for the repair of missed writes")
	r.awaitNodes(ctx, func(v *client.Cluster) bool { return len(v.Repair.Dirty) == 0 })
}

// awaitNodes polls the status of each node until the condition holds for it. After recoveryTimeout,
// or when ctx is canceled, awaitNodes returns without reporting an error.
func (r *Run) awaitNodes(ctx context.Context, condition func(*client.Cluster) bool) {
	ctx, cancel := context.WithTimeout(ctx, recoveryTimeout)
	defer cancel()
	for _, n := range r.meter.nodes {
		for {
			if v, err := r.cfg.fetchStatus(ctx, n); err == nil && condition(v) {
				break
			}
			if timeutil.Sleep(ctx, pollInterval) != nil {
				return
			}
		}
	}
}

// hasRecovered reports whether a node is ready, sees all members as up, and has no hints left to
// deliver.
func hasRecovered(v *client.Cluster) bool { return isServing(v) && v.Repair.HintsPending == 0 }

// isServing reports whether a node is ready and sees all members as up.
func isServing(v *client.Cluster) bool {
	for _, m := range v.Members {
		if !m.Alive {
			return false
		}
	}
	return v.Ready
}
