package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"cartwheel/internal/tools/bench/load"
	"cartwheel/internal/tools/bench/workload"
)

// compare makes all visits. When ctx ends, it returns its cause. The report is complete in any case.
func (p *plan) compare(ctx context.Context, report *Report) error {
	for _, s := range p.systems {
		report.Systems = append(report.Systems, SystemReport{Name: s.name, Version: s.version, Setting: s.setting})
	}
	for _, v := range p.visits() {
		if ctx.Err() == nil {
			p.visit(ctx, v, report)
		}
	}
	report.Rows = rows(report.Samples, p.skeleton())
	if ctx.Err() != nil {
		report.Missing = append(report.Missing, "not complete: "+context.Cause(ctx).Error())
	}
	return context.Cause(ctx)
}

// visit starts and fills the clusters, takes the steps, and removes all. A system that fails has no further samples in this
// visit; the others go on.
func (p *plan) visit(ctx context.Context, v visit, report *Report) {
	failed := func(what string, err error) bool {
		if err != nil && ctx.Err() == nil {
			report.Missing = append(report.Missing, fmt.Sprintf("%s: %s: %v", v.name, what, err))
			fmt.Fprintln(p.log, report.Missing[len(report.Missing)-1])
		}
		return err != nil
	}
	dir := filepath.Join(p.dir, v.name)
	defer func() { failed("remove the data", os.RemoveAll(dir)) }()
	sound := map[*system]*cluster{}
	for _, s := range v.systems {
		if ctx.Err() != nil {
			return
		}
		fmt.Fprintf(p.log, "%s: %s starts\n", v.name, s.name)
		c, err := s.begin(ctx, filepath.Join(dir, s.name))
		defer func() { failed("stop "+s.name, c.close()) }()
		report.Systems[slices.Index(p.systems, s)].Commands = c.commands
		if !failed("start "+s.name, err) && !failed("fill "+s.name, p.fill(ctx, c, 0, p.keys)) {
			sound[s], c.stored = c, p.keys
		}
	}
	for _, s := range v.steps {
		c := sound[s.system]
		if c == nil {
			continue
		}
		sample, err := p.take(ctx, c, s)
		if failed("measure "+c.name+" "+s.label, err) {
			delete(sound, s.system)
			continue
		}
		report.Samples = append(report.Samples, sample)
		fmt.Fprintln(p.log, "  "+sample.line())
	}
}

// take gives a cluster the keys of a step, and measures.
func (p *plan) take(ctx context.Context, c *cluster, s step) (Sample, error) {
	if s.keys > c.stored {
		fmt.Fprintf(p.log, "  grows to %d keys\n", s.keys)
		if err := p.grow(ctx, c, c.stored, s.keys); err != nil {
			return Sample{}, fmt.Errorf("fill with %d keys: %w", s.keys, err)
		}
		c.stored = s.keys
	}
	sample, err := p.run(ctx, c, s, spread(c.rates[s.name]).Median/2)
	if s.phase == phaseMax {
		c.rates[s.name] = append(c.rates[s.name], sample.Rate)
	}
	return sample, cmp.Or(err, c.died())
}

// load returns that of an operation.
func (p *plan) load(c *cluster, op string, keys int) (l load.Config, err error) {
	kind := "get"
	if op == put {
		kind = put
	}
	l = load.Config{Clients: p.clients, Sizes: workload.Sizes{Min: p.bytes, Max: p.bytes}, Seed: p.seed,
		WarmUp: p.warmUp, Interval: time.Second}
	l.Workload, err = workload.Parse(kind)
	if err == nil {
		l.Keys, err = workload.ParseKeys(workload.Uniform, int64(keys))
	}
	c.connect(&l, op)
	l.Timeout = answerWithin
	return l, err
}

// run drives one operation. Half is the rate of the open loop.
func (p *plan) run(ctx context.Context, c *cluster, s step, half float64) (Sample, error) {
	l, err := p.load(c, s.name, s.keys)
	if err != nil {
		return Sample{}, err
	}
	l.For, l.Seed = s.take, p.seed+uint64(s.round*p.turns+s.turn) // or each turn would ask for the keys of the last one
	if s.phase == phaseTail {
		if half <= 0 {
			return Sample{}, errors.New("cannot measure at half of the highest rate, because that rate is 0")
		}
		l.Rate = half
	}
	type used struct{ servers, generator float64 }
	now := func() used { return used{c.cpu(), cpuSeconds(os.Getpid())} }
	begin := make(chan used, 1)
	l.Begun = func() { begin <- now() }
	out, err := load.New(l).Do(ctx)
	if err != nil {
		return Sample{}, err
	}
	// What servers do after their turn is their cost, and must not slow the next system. One that runs alone goes on at once.
	if s.phase != phaseGrown {
		if err := c.awaitCalm(ctx, calmAfterTurn); err != nil {
			return Sample{}, err
		}
	}
	before, after, all := <-begin, now(), out.Ops[0]
	unfinished := all.Errors["unfinished"]
	late := unfinished + all.Errors["unsent"]   // which is not in Count
	wrong := all.Failed() - late + all.NotFound // every key was written
	good := max(all.Count-wrong-unfinished, 0)
	perOp := func(seconds float64) float64 { return seconds * 1e6 / float64(max(good, 1)) }
	return Sample{
		Round: s.round + 1, Turn: s.turn + 1, System: c.name,
		Op: s.name, Label: s.label, Phase: s.phase, Keys: s.keys, Wanted: l.Rate, Rate: all.Rate, Count: good, Errors: wrong,
		Unfinished: late, Error: c.trouble(),
		P50: all.Latency.P50, P99: all.Latency.P99, P999: all.Latency.P999,
		ServerCPU: perOp(after.servers - before.servers), GeneratorCPU: perOp(after.generator - before.generator),
	}, nil
}

// line is a sample while the comparison runs.
func (s Sample) line() string {
	text := fmt.Sprintf("%-14s %-22s %-5s %8.0f ops/s  p50 %s  p99 %s  p99.9 %s  CPU/op: servers %.0f us, generator %.0f us",
		s.System, s.Label, s.Phase, s.Rate, millis(s.P50), millis(s.P99), millis(s.P999), s.ServerCPU, s.GeneratorCPU)
	if s.Errors+s.Unfinished > 0 {
		text += fmt.Sprintf("  errors %d (%s), unfinished %d", s.Errors, strings.TrimSpace(s.Error), s.Unfinished)
	}
	return text
}

func millis(us float64) string { return fmt.Sprintf("%.2f ms", us/1000) }
