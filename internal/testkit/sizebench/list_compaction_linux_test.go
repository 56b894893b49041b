package sizebench

import (
	"context"
	"slices"
	"testing"
	"time"

	"cartwheel/internal/testkit/e2e"
)

// BenchmarkWritesBesideLists shows what the compactions for lists cost the writes. It compares the
// write rates of two binaries on one node, which also serves 20 short lists per second. The writes
// are either steady, or come in bursts between which such a compaction can start. The store checks
// every 10 s whether it has been quiet, so a trial needs at least 20 s:
//
//	CARTWHEEL_BENCH_KEYS=100000 CARTWHEEL_BENCH_MILLIS=20000 CARTWHEEL_BENCH_ROUNDS=4
func BenchmarkWritesBesideLists(b *testing.B) {
	for _, pause := range []time.Duration{0, period(b)} {
		var ratios []float64
		for round := range setting(b, "ROUNDS", 1) {
			var trials [2]trial
			for _, i := range []int{round % 2, 1 - round%2} {
				trials[i] = measureWritesBesideLists(b, labFor(b, []string{"BASELINE", "BINARY"}[i]), pause)
			}
			ratios = append(ratios, trials[1].rate/trials[0].rate)
			report("baseline %v | binary %v", trials[0], trials[1])
		}
		report("after a pause of %v: %.3f times the baseline's write rate (from %.3f to %.3f)",
			pause, median(ratios), slices.Min(ratios), slices.Max(ratios))
	}
}

// measureWritesBesideLists runs one trial on a new node, so that no compaction disturbs a later trial.
func measureWritesBesideLists(b *testing.B, binary *e2e.Lab, pause time.Duration) trial {
	c := startLoaded(b, binary, 1)
	defer stop(b, c.nodes...)
	applyToKeys(b, c.nodes[0], bucket, keyCount(b), putSmallValue)

	ctx, cancel := context.WithCancel(b.Context())
	list, listed := listTenOf(keyCount(b)), make(chan error)
	go func() { listed <- listSteadily(ctx, c.nodes[0], list) }()
	defer func() {
		cancel()
		check(b, <-listed)
	}()

	time.Sleep(pause)
	return c.measure(b, "put")
}

// listSteadily sends up to 20 lists per second, until one fails or ctx is done.
func listSteadily(ctx context.Context, n *e2e.Node, list listFunc) error {
	ticks := time.Tick(time.Second / 20)
	for i := 0; ctx.Err() == nil; i++ {
		if err := list(n, i); err != nil {
			return err
		}
		<-ticks
	}
	return nil
}
