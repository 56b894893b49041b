package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"
	"time"

	"cartwheel/internal/tools/bench/load"
	"cartwheel/internal/tools/bench/workload"
)

// feedSystems lists the systems that --feed measures by default.
const feedSystems = "cartwheel,etcd-shared"

// These are the kinds of trial of --feed.
const (
	feedOff     = "no-feed"     // closed loop, in a bucket without a feed
	feedOn      = "no-watcher"  // closed loop, in a bucket whose changes are logged
	feedWatched = "one-watcher" // closed loop, with one watcher
	feedLatency = "latency"     // open loop at half of the rate of feedWatched, with one watcher
	feedFanOut  = "fan-out"     // open loop at a fixed rate, with many watchers
	feedIdle    = "idle"        // no writes, with very many watchers
)

// drainTimeout is how long a trial of the latency waits for further events after its last write.
const drainTimeout = 500 * time.Millisecond

// FeedSettings holds the settings that only --feed has.
type FeedSettings struct {
	Watchers     int           `json:"watchers"`
	FanOutRate   float64       `json:"fan_out_rate"` // writes per second
	IdleWatchers int           `json:"idle_watchers"`
	IdleFor      time.Duration `json:"idle_ns"`
}

// runFeedRounds measures the change feeds, and records the results in report. It stops at the first failure.
func (p *plan) runFeedRounds(ctx context.Context, report *Report) (err error) {
	report.Feed = &FeedReport{Settings: p.feed}
	for _, s := range p.systems {
		report.Systems = append(report.Systems, SystemReport{Name: s.name, Version: s.version, Setting: s.setting})
	}
	for round := 0; round < p.rounds && err == nil; round++ {
		err = p.runFeedRound(ctx, round, report)
	}
	if err = cmp.Or(context.Cause(ctx), err); err != nil {
		report.Missing = append(report.Missing, "not complete: "+err.Error())
	}
	return err
}

// runFeedRound starts all systems, and runs each kind of trial on them. The idle trial comes first, because
// compactions after the writes would disturb it.
func (p *plan) runFeedRound(ctx context.Context, round int, report *Report) (err error) {
	dir := filepath.Join(p.dir, fmt.Sprint("round", round+1))
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	var clusters []*cluster
	for i, s := range p.systems {
		c, startErr := s.startCluster(ctx, filepath.Join(dir, s.name))
		defer func() { err = errors.Join(err, c.close()) }()
		if report.Systems[i].Commands = c.commands; startErr == nil {
			startErr = c.feed.enable(ctx, c)
		}
		if startErr != nil {
			return fmt.Errorf("start %s: %w", s.name, startErr)
		}
		clusters = append(clusters, c)
	}
	record := func(s FeedSample) {
		s.Round = round + 1
		report.Feed.Samples = append(report.Feed.Samples, s)
		fmt.Fprintln(p.log, "  "+s.logLine())
	}
	if err := p.measureIdleWatchers(ctx, clusters, record); err != nil {
		return err
	}
	for _, c := range clusters {
		if err := p.fillFeedKeys(ctx, c); err != nil {
			return fmt.Errorf("fill %s: %w", c.name, err)
		}
	}
	for _, t := range p.feedTrials(round, clusters) {
		sample, err := p.measureFeedTrial(ctx, t)
		if err = cmp.Or(t.cluster.checkServersRunning(), err); err != nil {
			return fmt.Errorf("measure %s, %s: %w", t.cluster.name, t.kind, err)
		}
		t.cluster.rates[t.kind] = append(t.cluster.rates[t.kind], sample.PutRate)
		record(sample)
	}
	return nil
}

// feedTrial is one measurement of one system.
type feedTrial struct {
	cluster *cluster
	kind    string
	index   int // Ratios compare the trials that have the same index.
}

// feedTrials returns the trials that write. The trials that are compared run close together, in random order.
func (p *plan) feedTrials(round int, clusters []*cluster) (all []feedTrial) {
	random := rand.New(rand.NewPCG(p.seed, uint64(round)))
	add := func(trials int, kinds ...string) {
		for index := range trials {
			var group []feedTrial
			for _, c := range clusters {
				for _, kind := range kinds {
					if kind != feedOff || c.feed.canBeOff() {
						group = append(group, feedTrial{c, kind, index})
					}
				}
			}
			random.Shuffle(len(group), func(i, j int) { group[i], group[j] = group[j], group[i] })
			all = append(all, group...)
		}
	}
	if add(p.trials, feedOff, feedOn, feedWatched); p.tailDuration > 0 {
		add((p.trials+1)/2, feedLatency)
		add((p.trials+1)/2, feedFanOut)
	}
	return all
}

// feedLoad returns a load whose values have stamps. logged selects the keys that have a feed.
func (p *plan) feedLoad(c *cluster, logged bool, stamps *stamper) (load.Config, error) {
	l, err := p.loadConfig(c, put, p.keys)
	l.Connect = func(ctx context.Context, i int) (load.Operate, error) {
		write, err := c.feed.writer(ctx, i, logged)
		var buffer []byte
		operate := c.wrapOperation(write)
		return func(ctx context.Context, op workload.Op) error {
			buffer = stamps.appendValue(buffer[:0], op.Value)
			op.Value = buffer
			return operate(ctx, op)
		}, err
	}
	return l, err
}

// fillFeedKeys writes every key once, so that all trials overwrite existing keys.
func (p *plan) fillFeedKeys(ctx context.Context, c *cluster) error {
	for _, logged := range slices.Compact([]bool{true, !c.feed.canBeOff()}) {
		l, err := p.feedLoad(c, logged, newStamper())
		if err == nil {
			err = load.Fill(ctx, l, new(atomic.Int64))
		}
		if err != nil {
			return err
		}
	}
	c.takeFirstError() // Fill has retried the failed writes.
	return c.waitUntilIdle(ctx, idleAfterLoad)
}

// measureFeedTrial runs one trial with new watchers, and then waits until the servers are idle.
func (p *plan) measureFeedTrial(ctx context.Context, t feedTrial) (FeedSample, error) {
	c, stamps, watcherCount := t.cluster, newStamper(), 0
	l, err := p.feedLoad(c, t.kind != feedOff, stamps)
	if err != nil {
		return FeedSample{}, err
	}
	l.For, l.Seed = p.trialDuration, p.seed+uint64(t.index)
	switch t.kind {
	case feedWatched:
		watcherCount = 1
	case feedLatency:
		if watcherCount, l.For, l.Rate = 1, p.tailDuration, spreadOf(c.rates[feedWatched]).Median/2; l.Rate <= 0 {
			return FeedSample{}, errors.New("cannot measure at half of the highest rate, because that rate is 0")
		}
	case feedFanOut:
		watcherCount, l.For, l.Rate = p.feed.Watchers, p.tailDuration, p.feed.FanOutRate
	}
	group, err := startWatchers(ctx, c.feed, watcherCount, t.index, stamps, t.kind == feedLatency)
	if err != nil {
		return FeedSample{}, err
	}
	l.OnMeasurementStart = func() { stamps.startMeasuring(l.For) }
	out, err := load.New(l).Do(ctx)
	if err == nil && t.kind == feedLatency {
		err = group.drain(ctx)
	}
	if err = cmp.Or(group.stop(), err); err != nil {
		return FeedSample{}, err
	}
	events, latencies := group.results()
	return FeedSample{
		Trial: t.index + 1, System: c.name, Kind: t.kind, PutRate: out.Ops[0].Rate, Errors: out.Ops[0].Failed(), Error: c.takeFirstError(),
		EventRate: float64(events) / l.For.Seconds(), P50: percentileMicros(latencies, 0.5), P99: percentileMicros(latencies, 0.99),
	}, c.waitUntilIdle(ctx, idleAfterTrial)
}

// measureIdleWatchers measures the servers' CPU time with and without idle watchers. All systems are measured at
// once, because idle servers do not compete for the cores.
func (p *plan) measureIdleWatchers(ctx context.Context, clusters []*cluster, record func(FeedSample)) error {
	if p.feed.IdleFor == 0 {
		return nil
	}
	before, err := measureCores(ctx, clusters, p.feed.IdleFor/2)
	if err != nil {
		return err
	}
	with, err := p.measureCoresWithWatchers(ctx, clusters)
	if err != nil {
		return err
	}
	after, err := measureCores(ctx, clusters, p.feed.IdleFor/2)
	for i := range after {
		// The lower figure counts, so that the work of starting a cluster cannot make the watchers look cheap.
		record(FeedSample{Trial: 1, System: clusters[i].name, Kind: feedIdle, Cores: with[i], CoresWithout: min(before[i], after[i])})
	}
	return err
}

// measureCoresWithWatchers calls measureCores while each cluster has its idle watchers.
func (p *plan) measureCoresWithWatchers(ctx context.Context, clusters []*cluster) (cores []float64, err error) {
	for _, c := range clusters {
		group, startErr := startWatchers(ctx, c.feed, p.feed.IdleWatchers, 0, newStamper(), false)
		if startErr != nil {
			return nil, fmt.Errorf("start the idle watchers of %s: %w", c.name, startErr)
		}
		defer func() { err = errors.Join(err, group.stop()) }()
	}
	return measureCores(ctx, clusters, p.feed.IdleFor)
}

// measureCores waits until the clusters are idle, and returns the share of a core that each then uses.
func measureCores(ctx context.Context, clusters []*cluster, period time.Duration) ([]float64, error) {
	if _, err := os.Stat("/proc/self/stat"); err != nil {
		return nil, fmt.Errorf("the CPU time of idle watchers cannot be measured here, so use --idle 0: %w", err)
	}
	for _, c := range clusters {
		if err := c.waitUntilIdle(ctx, idleAfterLoad); err != nil {
			return nil, err
		}
	}
	cores := make([]float64, len(clusters))
	for i, c := range clusters {
		cores[i] = c.serverCPUSeconds()
	}
	select {
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	case <-time.After(period):
	}
	for i, c := range clusters {
		cores[i] = (c.serverCPUSeconds() - cores[i]) / period.Seconds()
	}
	return cores, nil
}

// estimateFeedDuration returns roughly how long --feed will take.
func (p *plan) estimateFeedDuration() time.Duration {
	const perSystem, perLongTrial = 8 * time.Second, time.Second // to start and fill a system, and to connect or drain watchers
	short := time.Duration(3*p.trials) * (p.warmUp + p.trialDuration + idleAfterTrial)
	long := time.Duration(p.trials) * (p.warmUp + p.tailDuration + perLongTrial)
	return time.Duration(p.rounds) * (2*p.feed.IdleFor + time.Duration(len(p.systems))*(perSystem+short+long))
}
