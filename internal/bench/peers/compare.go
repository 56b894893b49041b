package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"cartwheel/internal/bench/load"
	"cartwheel/internal/bench/workload"
)

// plan is what a comparison does.
type plan struct {
	systems []*system
	clients int
	keys    int
	larger  []int // further numbers of keys, ascending
	bytes   int
	warmUp  time.Duration
	measure time.Duration
	tailFor time.Duration // 0: no tail phase
	rounds  int
	dir     string // below which each system gets a directory
	seed    uint64
	log     io.Writer // one line per step
}

// order returns the systems' turn in a round, counted from 0: each round begins with the next.
func (p *plan) order(round int) []*system {
	first := round % len(p.systems)
	return slices.Concat(p.systems[first:], p.systems[:first])
}

// compare runs all rounds. A system that fails has no further samples in that round; the others
// go on. When ctx ends, it returns its cause. The report is complete in any case.
func (p *plan) compare(ctx context.Context, report *Report) error {
	commands := map[string][]string{}
	for round := 0; round < p.rounds && len(p.systems) > 0; round++ {
		for _, s := range p.order(round) {
			if ctx.Err() != nil {
				break
			}
			samples, used, err := p.visit(ctx, round, s)
			report.Samples = append(report.Samples, samples...)
			if len(used) > 0 {
				commands[s.name] = used
			}
			if err != nil && ctx.Err() == nil {
				report.Missing = append(report.Missing, fmt.Sprintf("round %d: %v", round+1, err))
				fmt.Fprintln(p.log, err)
			}
		}
	}
	for _, s := range p.systems {
		report.Systems = append(report.Systems, SystemReport{s.name, s.version, s.setting, commands[s.name]})
	}
	report.Rows = rows(report.Samples, p.skeleton())
	if ctx.Err() != nil {
		report.Missing = append(report.Missing, "not complete: "+context.Cause(ctx).Error())
	}
	return context.Cause(ctx)
}

// step is one operation in one phase.
type step struct {
	op
	phase string
	take  time.Duration
	keys  int
	round int // for which it counts, from 0
}

// loadedOnce is the number of keys from which loading takes much longer than measuring. Such sizes are loaded in the
// first round alone, and measured there once for each round.
const loadedOnce = 100_000

// steps are those of a system in a round, in their order. The tail and more keys are asked of writes and of the freshest reads.
func (p *plan) steps(s *system, round int) (all []step) {
	add := func(phase string, take time.Duration, keys, round int) {
		for _, o := range s.ops {
			switch {
			case phase != phaseMax && o.name == getOne:
			case phase == phaseGrown && o.name != put && s.storesOnly:
			default:
				all = append(all, step{o, phase, take, keys, round})
			}
		}
	}
	add(phaseMax, p.measure, p.keys, round)
	if p.tailFor > 0 && s.tail {
		add(phaseTail, p.tailFor, p.keys, round)
	}
	for _, keys := range p.larger {
		switch {
		case s.grows && keys < loadedOnce:
			add(phaseGrown, p.measure, keys, round)
		case s.grows && round == 0:
			for each := range p.rounds {
				add(phaseGrown, p.measure, keys, each)
			}
		}
	}
	return all
}

// visitOverhead is about how long a system takes to start, to be filled and to stop.
const visitOverhead = 6 * time.Second

// growPerKey is about how long a bulk load takes.
const growPerKey = 120 * time.Microsecond

// takes is about how long a comparison takes.
func (p *plan) takes() (all time.Duration) {
	for _, s := range p.systems {
		if s.grows && len(p.larger) > 0 {
			all += growPerKey * time.Duration(slices.Max(p.larger))
		}
		for round := range p.rounds {
			all += visitOverhead
			for _, step := range p.steps(s, round) {
				all += p.warmUp + step.take
			}
		}
	}
	return all
}

// skeleton lists the rows of the final table.
func (p *plan) skeleton() (all []Row) {
	for _, s := range p.systems {
		for _, step := range p.steps(s, 0) {
			if step.round > 0 {
				continue
			}
			all = append(all, Row{System: s.name, Op: step.name, Label: step.label, Promises: step.promises, Phase: step.phase, Keys: step.keys})
		}
	}
	phases, ops := []string{phaseMax, phaseTail, phaseGrown}, []string{put, getQuorum, getOne}
	slices.SortStableFunc(all, func(a, b Row) int {
		return cmp.Or(slices.Index(phases, a.Phase)-slices.Index(phases, b.Phase), slices.Index(ops, a.Op)-slices.Index(ops, b.Op), a.Keys-b.Keys)
	})
	return all
}

// visit runs one system once: start, fill, each operation, the tails, more keys, stop, remove.
func (p *plan) visit(ctx context.Context, round int, s *system) (samples []Sample, commands []string, err error) {
	dir := filepath.Join(p.dir, fmt.Sprintf("round%d", round+1), s.name)
	defer func() { err = errors.Join(err, os.RemoveAll(filepath.Dir(dir))) }()
	fmt.Fprintf(p.log, "round %d of %d: %s starts\n", round+1, p.rounds, s.name)
	c, err := s.begin(ctx, dir)
	defer func() { err = errors.Join(err, c.close()) }()
	if err != nil {
		return nil, c.commands, fmt.Errorf("start %s: %w", s.name, err)
	}
	if err := p.fill(ctx, c, 0, p.keys); err != nil {
		return nil, c.commands, fmt.Errorf("fill %s: %w", s.name, err)
	}
	half, stored := map[string]float64{}, p.keys
	for _, step := range p.steps(s, round) {
		if step.keys > stored {
			fmt.Fprintf(p.log, "  grows to %d keys\n", step.keys)
			if err := p.grow(ctx, c, stored, step.keys); err != nil {
				return samples, c.commands, fmt.Errorf("fill %s with %d keys: %w", s.name, step.keys, err)
			}
			stored = step.keys
		}
		sample, err := p.run(ctx, c, step, half[step.name])
		if err == nil {
			err = c.died()
		}
		if err != nil {
			return samples, c.commands, fmt.Errorf("measure %s %s: %w", s.name, step.label, err)
		}
		sample.Round, sample.System = step.round+1, s.name
		if step.phase == phaseMax {
			half[step.name] = sample.Rate / 2
		}
		samples = append(samples, sample)
		fmt.Fprintln(p.log, "  "+sample.line())
	}
	return samples, c.commands, nil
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
	l.For = s.take
	if s.phase == phaseTail {
		if half <= 0 {
			return Sample{}, errors.New("its highest rate is 0: nothing to take half of")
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
	before, after, all := <-begin, now(), out.Ops[0]
	unfinished := all.Errors["unfinished"]
	late := unfinished + all.Errors["unsent"]   // which is not in Count
	wrong := all.Failed() - late + all.NotFound // every key was written
	good := max(all.Count-wrong-unfinished, 0)
	perOp := func(seconds float64) float64 { return seconds * 1e6 / float64(max(good, 1)) }
	return Sample{
		Op: s.name, Label: s.label, Phase: s.phase, Keys: s.keys, Wanted: l.Rate, Rate: all.Rate, Count: good, Errors: wrong,
		Unfinished: late, Error: c.trouble(),
		P50: all.Latency.P50, P99: all.Latency.P99, P999: all.Latency.P999,
		ServerCPU: perOp(after.servers - before.servers), GeneratorCPU: perOp(after.generator - before.generator),
	}, nil
}

// line is a sample while the comparison runs.
func (s Sample) line() string {
	text := fmt.Sprintf("%-22s %-5s %8.0f ops/s  p50 %s  p99 %s  p99.9 %s  CPU/op: servers %.0f us, generator %.0f us",
		s.Label, s.Phase, s.Rate, millis(s.P50), millis(s.P99), millis(s.P999), s.ServerCPU, s.GeneratorCPU)
	if s.Errors+s.Unfinished > 0 {
		text += fmt.Sprintf("  errors %d (%s), unfinished %d", s.Errors, strings.TrimSpace(s.Error), s.Unfinished)
	}
	return text
}

func millis(us float64) string { return fmt.Sprintf("%.2f ms", us/1000) }
