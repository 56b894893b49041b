package main

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"time"

	"cartwheel/internal/base/timeutil"
)

// failureSettings holds the flags of --failures.
type failureSettings struct {
	faults, nodes []string
	rate          int
	changingLoad  bool
}

func (s *failureSettings) defineFlags(f *flag.FlagSet) {
	var names []string
	for _, one := range allFaults() {
		names = append(names, one.name)
	}
	choiceFlag(f, &s.faults, "faults", "with --failures, the rows to measure; the ratios need the healthy row", names)
	choiceFlag(f, &s.nodes, "nodes", "with --failures or --overload, the sizes of the clusters", []string{"3", "5"})
	f.IntVar(&s.rate, "rate", 500, "with --failures, operations per second of each store's Go client")
	f.BoolVar(&s.changingLoad, "changing-load", false, "with --failures, precede each row by a burst of writes and a period of reads")
}

func (o *options) checkFailureFlags() error {
	switch s := o.failures; {
	case !o.failuresOnly && !o.overloadOnly && o.svg != "":
		return errors.New("--svg needs --failures or --overload")
	case !o.failuresOnly && s.changingLoad:
		return errors.New("--changing-load needs --failures")
	case !o.failuresOnly:
		return nil
	case o.rounds != 1 || o.trials != 1:
		return errors.New("--failures measures each row once; use a longer --for instead of --rounds or --turns")
	case s.rate < 1 || s.rate > 10_000:
		return errors.New("use a --rate of 1 to 10000")
	case o.keys < s.rate:
		return errors.New("use at least as many --keys as --rate, so that compare-and-set has no conflicts")
	}
	return nil
}

// failureTrial is one fault on one new cluster.
type failureTrial struct {
	system *system
	nodes  int
	fault  fault
	role   string // the role of the failing server; empty in a store without a leader
}

func (t failureTrial) String() string {
	return fmt.Sprintf("%s, %d nodes, %s", t.system.name, t.nodes, faultLabel(t.fault.name, t.role))
}

// failureTrials returns the selected trials. Each healthy trial comes just before the trials that are compared with it.
func (p *plan) failureTrials() (all []failureTrial) {
	add := func(t failureTrial) {
		for _, t.fault = range allFaults() {
			if !slices.Contains(p.failures.faults, t.fault.name) {
				continue
			}
			roles := []string{""}
			if t.system.name == etcdName && t.fault.hasVictim {
				roles = []string{roleFollower, roleLeader}
			}
			for _, t.role = range roles {
				all = append(all, t)
			}
		}
	}
	for _, size := range p.failures.nodes {
		nodes, _ := strconv.Atoi(size) // The flag's choices are numbers.
		for _, s := range p.systems {
			add(failureTrial{system: s, nodes: nodes})
		}
	}
	return all
}

// runFailures measures all trials of --failures. It names each trial that it skips or cannot complete in report.Missing, and
// continues. Only a trial that this machine does not support causes no error.
func (p *plan) runFailures(ctx context.Context, report *Report) (failed error) {
	report.Failures = &FailureReport{}
	note := func(format string, args ...any) {
		report.Missing = append(report.Missing, fmt.Sprintf(format, args...))
		fmt.Fprintln(p.log, report.Missing[len(report.Missing)-1])
	}
	for _, s := range p.systems {
		report.Systems = append(report.Systems, SystemReport{Name: s.name, Version: s.version, Setting: newFailureStore(s).setting()})
	}
	trials := p.failureTrials()
	for i, t := range trials {
		fmt.Fprintf(p.log, "%s %d of %d: %v\n", time.Now().Format(time.TimeOnly), i+1, len(trials), t)
		switch err := p.runFailureTrial(ctx, t, report); {
		case ctx.Err() != nil:
			note("not complete: %v", context.Cause(ctx))
			return context.Cause(ctx)
		case errors.Is(err, errNoSlowDisk):
			note("skipped %v: %v", t, err)
		case err != nil:
			note("could not measure %v: %v", t, err)
			failed = errors.New("some rows could not be measured; the end of the report gives the reasons")
		}
	}
	if failed == nil && len(report.Failures.Rows) == 0 {
		return errors.New("no row was measured")
	}
	return failed
}

// runFailureTrial starts and fills a cluster, measures it, and removes it. The cluster and the client are new, because
// both would otherwise remember the slow server of the previous trial.
func (p *plan) runFailureTrial(ctx context.Context, t failureTrial, report *Report) (err error) {
	c := &cluster{system: t.system, dir: filepath.Join(p.dir, t.system.name), hasSlowDisks: t.fault.name == faultSlowDisk}
	if err := os.Mkdir(c.dir, 0o700); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, c.discard()) }()
	store := newFailureStore(t.system)
	if err := store.start(ctx, c, t.nodes); err != nil {
		return fmt.Errorf("start the cluster: %w", err)
	}
	report.Systems[slices.Index(p.systems, t.system)].Commands = c.commands
	loop := p.newOpenLoop(p.failures.rate)
	if err := loop.fillKeys(ctx, c, store); err != nil {
		return fmt.Errorf("write the keys: %w", err)
	}
	if err := c.retryUntilSuccess(ctx, store.checkHealth); err != nil {
		return err
	}
	if loop.call, err = store.connect(c); err != nil {
		return fmt.Errorf("start the client: %w", err)
	}
	if _, err := loop.runDuring(ctx, func() error { return timeutil.Sleep(ctx, p.warmUp) }); err != nil {
		return err
	}
	if p.failures.changingLoad {
		if err := loop.writeThenRead(ctx, min(burstWriters, burstBytes/p.valueBytes)); err != nil {
			return err
		}
	}
	return p.measureFailure(ctx, t, faultTarget{cluster: c, store: store}, loop, report.Failures)
}

// measureFailure injects the trial's fault into the running load, and adds one row to the report.
func (p *plan) measureFailure(ctx context.Context, t failureTrial, target faultTarget, loop *openLoop, report *FailureReport) error {
	row := FailureRow{System: t.system.name, Nodes: t.nodes, Rate: loop.rate, Fault: t.fault.name, Role: t.role, ChangingLoad: p.failures.changingLoad}
	outcomes, err := loop.runDuring(ctx, func() error {
		start := time.Now()
		target.end = start.Add(p.trialDuration * time.Duration(t.fault.lengthFactor))
		if err := timeutil.Sleep(ctx, p.trialDuration/10); err != nil {
			return err
		}
		victim, err := target.store.findServer(ctx, t.role)
		if err != nil {
			return err
		}
		target.victim, row.FaultBegin = target.servers[victim], time.Since(start).Seconds()
		if err := t.fault.inject(ctx, target); err != nil {
			return err
		}
		row.FaultEnd = time.Since(start).Seconds()
		err = target.waitForEnd(ctx)
		row.Seconds = time.Since(start).Seconds()
		return err
	})
	if t.fault.name == faultKilled {
		target.servers = slices.DeleteFunc(target.servers, func(s *server) bool { return s == target.victim })
	}
	if err := cmp.Or(err, target.checkServersRunning()); err != nil {
		return err
	}
	row.summarize(outcomes, target.store.reportedOps())
	report.Rows = append(report.Rows, row)
	return nil
}
