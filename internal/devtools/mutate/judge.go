package main

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"cartwheel/internal/devtools/mutate/mutant"
)

// A mutant has one of these statuses. All but the first make it a survivor.
const (
	caught     = "caught"
	unnoticed  = "unnoticed"   // it changes something in tests that still pass
	unreached  = "unreached"   // it changes nothing in any test
	overBudget = "over budget" // the cheaper tests pass, and the others were not run
)

// test is a test function, with its cost when no mutant is in effect.
type test struct {
	name string
	cost
}

var (
	baselineLimit = cost{cpu: 10 * time.Minute, wall: 20 * time.Minute}
	listedTest    = regexp.MustCompile(`(?m)^(Test|Fuzz|Example)\w*$`)
)

// traceTests runs each test that matches the pattern, and sets reachedBy in all mutations.
func (b *binary) traceTests(ctx context.Context, pattern string, all []*mutation) error {
	listing, err := b.run(ctx, "-test.list="+pattern, mutant.ActiveVariable+"=", baselineLimit)
	if err != nil {
		return err
	}
	names := listedTest.FindAllString(listing.output, -1)
	if len(names) == 0 {
		return fmt.Errorf("no test of %s matches %q\n%s", b.dir, pattern, listing.output)
	}

	for _, name := range names {
		t, err := b.traceTest(ctx, name, all)
		if err != nil {
			return err
		}
		t.cpu = max(t.cpu-listing.cpu, time.Millisecond) // Several tests share the start of a process.
	}

	for _, m := range all {
		m.reachedBy = slices.Compact(m.reachedBy) // A test's child processes write to its trace too.
		slices.SortFunc(m.reachedBy, func(a, b *test) int { return cmp.Compare(a.cpu, b.cpu) })
	}
	return nil
}

func (b *binary) traceTest(ctx context.Context, name string, all []*mutation) (*test, error) {
	path := filepath.Join(b.scratch, "trace")
	if err := os.WriteFile(path, nil, 0o600); err != nil {
		return nil, err
	}

	result, err := b.run(ctx, runFlag(name), mutant.TraceVariable+"="+path, baselineLimit)
	if err != nil {
		return nil, err
	}
	if !result.hasPassed {
		return nil, fmt.Errorf("%s fails although no mutant is in effect:\n%s", name, result.output)
	}

	trace, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	t := &test{name: name, cost: result.cost}
	for field := range strings.FieldsSeq(string(trace)) {
		id, err := strconv.Atoi(field)
		if err != nil {
			return nil, err
		}
		all[id-1].reachedBy = append(all[id-1].reachedBy, t)
	}
	return t, nil
}

func runFlag(names ...string) string { return "-test.run=^(" + strings.Join(names, "|") + ")$" }

// judge runs the tests that reach a mutant, until one fails or they would exceed the budget of CPU
// time. The cheapest test always runs.
func (b *binary) judge(ctx context.Context, m *mutation, budget time.Duration) (status string, err error) {
	if len(m.reachedBy) == 0 {
		return unreached, nil
	}

	// The cheapest tests catch most mutants, so they get a process of their own.
	affordable, _ := takeTests(m.reachedBy, budget)
	remaining := m.reachedBy[:len(affordable)]
	for share := 20 * time.Millisecond; len(remaining) > 0; share *= 3 {
		names, usual := takeTests(remaining, share)
		remaining = remaining[len(names):]

		// A busy machine stretches the wall time, which must not make a mutant count as caught.
		limit := cost{cpu: time.Second + 4*usual.cpu, wall: 5*time.Second + 10*usual.wall}
		result, err := b.run(ctx, runFlag(names...), fmt.Sprint(mutant.ActiveVariable, "=", m.id), limit)
		if err != nil {
			return "", err
		}
		if !result.hasPassed {
			return caught, nil
		}
	}

	if len(affordable) < len(m.reachedBy) {
		return overBudget, nil
	}
	return unnoticed, nil
}

// takeTests returns as many of the first tests as fit into the CPU time, but at least one.
func takeTests(tests []*test, cpu time.Duration) (names []string, total cost) {
	for i, t := range tests {
		if i > 0 && total.cpu+t.cpu > cpu {
			break
		}
		names = append(names, t.name)
		total.cpu += t.cpu
		total.wall += t.wall
	}
	return names, total
}
