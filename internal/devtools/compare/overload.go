package main

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"runtime/debug"
	"slices"
	"strconv"
	"strings"

	"cartwheel/internal/base/timeutil"
)

// overloadSettings holds the flags of --overload.
type overloadSettings struct {
	multiples    []float64 // in ascending order
	writePercent int
}

func (s *overloadSettings) defineFlags(f *flag.FlagSet) {
	s.multiples = []float64{0.5, 1, 1.5, 2, 3}
	f.Func("multiples", "with --overload, the multiples of the capacity to offer (default 0.5,1,1.5,2,3)", s.parseMultiples)
	f.IntVar(&s.writePercent, "writes", 100, "with --overload, the percentage of writes; the other requests are reads")
}

func (s *overloadSettings) parseMultiples(text string) error {
	s.multiples = nil
	for field := range strings.SplitSeq(text, ",") {
		multiple, err := strconv.ParseFloat(field, 64)
		isInRange := multiple > 0 && multiple <= 10
		if err != nil || !isInRange {
			return errors.New("use numbers above 0 and up to 10, separated by commas")
		}
		s.multiples = append(s.multiples, multiple)
	}
	slices.Sort(s.multiples)
	return nil
}

func (o *options) checkOverloadFlags() error {
	switch {
	case !o.overloadOnly:
		return nil
	case o.baseline != "":
		return errors.New("--overload cannot measure a --baseline")
	case o.rounds != 1 || o.trials != 1:
		return errors.New("--overload measures each point once; use a longer --for instead of --rounds or --turns")
	case o.overload.writePercent < 0 || o.overload.writePercent > 100:
		return errors.New("use a --writes of 0 to 100")
	}
	return nil
}

// runOverload measures one series for each system and cluster size. It names each series that it
// cannot complete in report.Missing, and continues.
func (p *plan) runOverload(ctx context.Context, report *Report) (failed error) {
	report.Overload = &OverloadReport{WritePercent: p.overload.writePercent}
	if len(p.systems) == 0 {
		return errors.New("none of the systems can run")
	}
	for _, s := range p.systems {
		report.Systems = append(report.Systems, SystemReport{Name: s.name, Version: s.version, Setting: s.setting})
	}

	cores, err := allowedCores()
	if err != nil {
		return err
	}
	report.Overload.Cores = splitCores(cores)
	defer func() { failed = errors.Join(failed, moveToCores(cores)) }()

	// Each collection scans the stacks of thousands of waiting requests, so make collections rare.
	gcPercent := debug.SetGCPercent(400)
	defer debug.SetGCPercent(gcPercent)

	for _, size := range p.failures.nodes {
		nodes, _ := strconv.Atoi(size) // The flag's choices are numbers.
		for _, s := range p.systems {
			if err := p.runSeries(ctx, s, nodes, report); err != nil {
				report.Missing = append(report.Missing, fmt.Sprintf("not complete: %s, %d nodes: %v", s.name, nodes, err))
				failed = errors.New("some points could not be measured; the end of the report gives the reasons")
			}
			if ctx.Err() != nil {
				return context.Cause(ctx)
			}
		}
	}
	return failed
}

// runSeries starts a cluster on the servers' cores, measures it from the other cores, and removes it.
func (p *plan) runSeries(ctx context.Context, s *system, nodes int, report *Report) (err error) {
	c := &cluster{system: s, dir: filepath.Join(p.dir, s.name)}
	if err := os.Mkdir(c.dir, 0o700); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, c.discard()) }()

	if err := moveToCores(report.Overload.Cores.Servers); err != nil {
		return err
	}
	store := newOverloadStore(s)
	if err := store.start(ctx, c, nodes); err != nil {
		return fmt.Errorf("start the cluster: %w", err)
	}
	report.Systems[slices.Index(p.systems, s)].Commands = c.commands
	if err := moveToCores(report.Overload.Cores.Generator); err != nil {
		return err
	}

	series := OverloadSeries{System: s.name, Nodes: nodes}
	err = p.measureSeries(ctx, c, store, &series)
	if len(series.Points) > 0 {
		report.Overload.Series = append(report.Overload.Series, series)
	}
	return err
}

// measureSeries fills the cluster, and measures its capacity, each multiple, and the capacity again.
func (p *plan) measureSeries(ctx context.Context, c *cluster, store overloadStore, series *OverloadSeries) error {
	call, err := store.connectWithoutRetries(c)
	if err != nil {
		return fmt.Errorf("start the client: %w", err)
	}
	p.configureWaitingClients(c, call)
	if err := p.fillOneByOne(ctx, c, p.keys); err != nil {
		return fmt.Errorf("write the keys: %w", err)
	}

	if err := p.drain(ctx, c, store); err != nil {
		return err
	}
	if series.Capacity, err = p.measureCapacity(ctx, c); err != nil {
		return err
	}
	fmt.Fprintf(p.log, "%s, %d nodes: the capacity is %.0f/s\n", c.name, series.Nodes, series.Capacity)

	for _, multiple := range p.overload.multiples {
		point, err := p.offerLoad(ctx, call, multiple, series.Capacity)
		if err := cmp.Or(err, c.checkServersRunning()); err != nil {
			return err
		}
		series.add(point)
		fmt.Fprintf(p.log, "  %g times: offered %.0f/s, served %.0f/s %s\n", multiple, point.Offered, point.Served, point.GeneratorLimit)

		if err := p.drain(ctx, c, store); err != nil {
			return err
		}
	}

	series.CapacityAfter, err = p.measureCapacity(ctx, c)
	return err
}

// drain waits until the cluster is healthy and has finished its backlog. It pauses first, because
// even an idle node remembers an overload for some seconds, which would help it in the next one.
func (p *plan) drain(ctx context.Context, c *cluster, store overloadStore) error {
	if err := timeutil.Sleep(ctx, 2*p.warmUp); err != nil {
		return err
	}
	if err := c.retryUntilSuccess(ctx, store.checkHealth); err != nil {
		return fmt.Errorf("let the cluster drain: %w", err)
	}
	return c.waitUntilIdle(ctx, idleAfterLoad)
}
