package main

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"cartwheel/internal/tools/bench/load"
	"cartwheel/internal/tools/bench/workload"
)

// runSessions runs all sessions of the plan and records their results in report. A system that
// fails is noted in report.Missing, and causes no error. If ctx is canceled, it returns the cause,
// and the report holds the results so far.
func (p *plan) runSessions(ctx context.Context, report *Report) error {
	for _, s := range p.systems {
		report.Systems = append(report.Systems, SystemReport{Name: s.name, Version: s.version, Setting: s.setting})
	}
	for _, v := range p.sessions() {
		if ctx.Err() == nil {
			p.runSession(ctx, v, report)
		}
	}
	report.Rows = computeRows(report.Samples, p.emptyRows())
	if ctx.Err() != nil {
		report.Missing = append(report.Missing, "not complete: "+context.Cause(ctx).Error())
	}
	return context.Cause(ctx)
}

// runSession starts and loads the session's clusters, runs its trials, and then stops the clusters
// and removes their data. If a system fails, the error is recorded in report, and the session
// continues without that system.
func (p *plan) runSession(ctx context.Context, v session, report *Report) {
	failed := func(what string, err error) bool {
		if err != nil && ctx.Err() == nil {
			report.Missing = append(report.Missing, fmt.Sprintf("%s: %s: %v", v.name, what, err))
			fmt.Fprintln(p.log, report.Missing[len(report.Missing)-1])
		}
		return err != nil
	}
	dir := filepath.Join(p.dir, v.name)
	defer func() { failed("remove the data", os.RemoveAll(dir)) }()
	healthy := map[*system]*cluster{}
	for _, s := range v.systems {
		if ctx.Err() != nil {
			return
		}
		fmt.Fprintf(p.log, "%s: %s starts\n", v.name, s.name)
		c, err := s.startCluster(ctx, filepath.Join(dir, s.name))
		defer func() { failed("stop "+s.name, c.close()) }()
		report.Systems[slices.Index(p.systems, s)].Commands = c.commands
		if !failed("start "+s.name, err) && (p.linearizableOnly || p.moreDataOnly || !failed("fill "+s.name, p.fillOneByOne(ctx, c, p.keys))) {
			healthy[s] = c
		}
	}
	for _, s := range v.trials {
		c := healthy[s.system]
		if c == nil {
			continue
		}
		sample, err := p.runTrial(ctx, c, s)
		if failed("measure "+c.name+" "+s.label, err) {
			delete(healthy, s.system)
			continue
		}
		if s.index != warmUpIndex {
			report.Samples = append(report.Samples, sample)
		}
		fmt.Fprintln(p.log, "  "+sample.logLine())
	}
}

// runTrial prepares the data that the trial needs, and then measures the trial. It also returns an error if a server has exited.
func (p *plan) runTrial(ctx context.Context, c *cluster, s trial) (Sample, error) {
	if p.moreDataOnly {
		if err := p.prepareMoreData(ctx, c, s); err != nil {
			return Sample{}, err
		}
	}
	if slices.Contains(linearizableOps(), s.name) && c.versions == nil {
		if err := p.fillRegisters(ctx, c); err != nil {
			return Sample{}, fmt.Errorf("write the linearizable keys: %w", err)
		}
	}
	sample, err := p.measureTrial(ctx, c, s)
	if err = cmp.Or(err, c.checkServersRunning()); err == nil && p.moreDataOnly {
		// After an idle minute, Cartwheel compacts its tables. That would slow down the other system's trial, and speed up its own next one.
		err = c.forEachServer((*server).Pause)
	}
	return sample, err
}

// loadConfig returns the load generator's configuration for running one operation on uniformly
// chosen keys of the cluster.
func (p *plan) loadConfig(c *cluster, op string, keys int) (l load.Config, err error) {
	kind := put
	if op == getQuorum || op == getLinearizable || op == getBatch {
		kind = "get"
	}
	l = load.Config{Clients: p.clients, Sizes: workload.Sizes{Min: p.valueBytes, Max: p.valueBytes}, Seed: p.seed,
		WarmUp: p.warmUp, Interval: time.Second}
	l.Workload, err = workload.Parse(kind)
	if err == nil {
		l.Keys, err = workload.ParseKeys(workload.Uniform, int64(keys))
	}
	switch {
	case slices.Contains(linearizableOps(), op):
		p.configureRegisterLoad(&l, c, op)
	case singleOpOf(op) != "":
		p.configureBatchLoad(&l, c, op)
	default:
		c.configureLoad(&l, op)
	}
	l.Timeout = requestTimeout
	return l, err
}

// measureTrial runs the load of one trial, and returns its throughput, latency, CPU time and disk reads. It then waits
// until the servers are idle, and counts that work too.
func (p *plan) measureTrial(ctx context.Context, c *cluster, s trial) (Sample, error) {
	if s.phase == phaseLarge {
		large := *p
		large.clients, large.valueBytes = p.large.Clients, p.large.Bytes
		p = &large
	}
	l, err := p.loadConfig(c, s.name, s.keys)
	if err != nil {
		return Sample{}, err
	}
	// Each trial has its own seed, or it would request the same keys as the previous trial.
	l.For, l.Seed = s.duration, p.seed+uint64(s.round*p.trials+s.index)
	idlePeriod := idleAfterTrial
	if p.moreDataOnly {
		idlePeriod = idleAfterLoad
		if err := p.configureMoreDataLoad(&l, s); err != nil {
			return Sample{}, err
		}
	}
	type used struct{ servers, generator, pagesRead float64 }
	now := func() used { return used{c.serverCPUSeconds(), cpuSeconds(os.Getpid()), c.sumOverServers(pagesRead)} }
	atStart, compacted := make(chan used, 1), make(chan error, 1)
	l.OnMeasurementStart = func() {
		atStart <- now()
		if p.moreDataOnly && s.name == put && s.index != warmUpIndex && c.compactHistory != nil {
			go func() { compacted <- c.compactHistory(ctx) }()
		} else {
			compacted <- nil
		}
	}
	out, err := load.New(l).Do(ctx)
	if err != nil {
		return Sample{}, err
	}
	if err := <-compacted; err != nil {
		return Sample{}, fmt.Errorf("compact the history: %w", err)
	}
	// Background work after a trial counts as the system's CPU time, and must not slow down the next system.
	if err := c.waitUntilIdle(ctx, idlePeriod); err != nil {
		return Sample{}, err
	}
	before, after, all := <-atStart, now(), out.Ops[0]
	unfinished := all.Errors["unfinished"]
	failed := all.Failed() - unfinished + all.NotFound // every key was written, so a missing key is an error
	succeeded := max(all.Count-failed-unfinished, 0)
	keysPerOp := 1.0
	if singleOpOf(s.name) != "" {
		keysPerOp = float64(p.batches.Keys)
	}
	perKey := func(total float64) float64 { return total / float64(max(succeeded, 1)) / keysPerOp }
	return Sample{
		Round: s.round + 1, Trial: s.index + 1, System: c.name,
		Op: s.name, Label: s.label, Phase: s.phase, Keys: s.keys, Rate: all.Rate * keysPerOp, Count: succeeded, Errors: failed,
		Unfinished: unfinished, Error: c.takeFirstError(),
		P50: all.Latency.P50, P99: all.Latency.P99, P999: all.Latency.P999,
		ServerCPU: 1e6 * perKey(after.servers-before.servers), GeneratorCPU: 1e6 * perKey(after.generator-before.generator),
		DiskReads: perKey(after.pagesRead - before.pagesRead),
	}, nil
}

// logLine formats the sample for the progress log.
func (s Sample) logLine() string {
	text := fmt.Sprintf("%-14s %-28s %-5s %8.0f ops/s  p50 %s  p99 %s  p99.9 %s  CPU/op: servers %.0f us, generator %.0f us",
		s.System, s.Label, s.Phase, s.Rate, formatMillis(s.P50), formatMillis(s.P99), formatMillis(s.P999), s.ServerCPU, s.GeneratorCPU)
	if s.Errors+s.Unfinished > 0 {
		text += fmt.Sprintf("  errors %d (%s), unfinished %d", s.Errors, strings.TrimSpace(s.Error), s.Unfinished)
	}
	return text
}

// formatMillis formats a number of microseconds as milliseconds, such as "1.25 ms".
func formatMillis(us float64) string { return fmt.Sprintf("%.2f ms", us/1000) }
