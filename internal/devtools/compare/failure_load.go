package main

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"cartwheel/internal/base/timeutil"
	"cartwheel/internal/tools/bench/load"
	"cartwheel/internal/tools/bench/workload"
)

// These are the operations of --failures.
const (
	callGet     = "get"
	callPut     = "put"
	callCounter = "counter"
	callCAS     = "cas" // a linearizable read, and a write on the version that was read
)

// callDeadline is the time after its scheduled start at which an operation fails. It also bounds the operations in flight.
const callDeadline = 5 * time.Second

// caller performs one operation through a client. It is safe for concurrent use, and returns when ctx ends.
type caller func(ctx context.Context, op, key string, value []byte) error

// outcome is the result of one operation.
type outcome struct {
	op      string
	due     time.Duration // the scheduled start, from the start of the load
	lag     time.Duration // from the scheduled start to the real start
	latency time.Duration // from the scheduled start
	err     error
}

// openLoop starts operations on a fixed schedule. Package load has a fixed number of workers, which back off after errors, so
// one stalled request would there delay requests that the store could have served.
type openLoop struct {
	call       caller
	rate, keys int
	random     *rand.Rand
	values     *workload.Values
	mix        []string      // each operation is drawn from this list
	deadline   time.Duration // from the scheduled start
	casCount   int
	readsOnly  bool
	isPrecise  bool // see timeutil.NewSleeper
}

func (p *plan) newOpenLoop(rate int) *openLoop {
	values := workload.Sizes{Min: p.valueBytes, Max: p.valueBytes}.Values(p.seed)
	mix := []string{callGet, callGet, callGet, callGet, callPut, callPut, callPut, callPut, callCounter, callCAS}
	return &openLoop{rate: rate, keys: p.keys, random: workload.Rand(p.seed, 0), values: values, mix: mix, deadline: callDeadline, isPrecise: true}
}

// fillKeys writes the ordinary keys and the linearizable keys.
func (l *openLoop) fillKeys(ctx context.Context, c *cluster, store failureStore) error {
	call, err := store.connect(c)
	if err != nil {
		return err
	}
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(64)
	write := func(op string, key int, value []byte) error {
		return c.retryUntilSuccess(ctx, func(ctx context.Context) error { return call(ctx, op, load.KeyName(int64(key)), value) })
	}
	group.Go(func() error { return write(callCounter, 0, nil) }) // The first use of a bucket type can be slow.
	for key := range l.keys {
		value := l.values.Next(l.random)
		group.Go(func() error { return cmp.Or(write(callPut, key, value), write(callCAS, key, value)) })
	}
	return group.Wait()
}

// These constants describe the phases that --changing-load adds.
const (
	burstWriters = 1024
	burstBytes   = 64 << 20 // limits the writers of large values
	burstWrites  = 8        // for each writer
	readPeriod   = 6 * time.Second
)

// writeThenRead sends a burst of writes that builds up queues, and then only reads. What a store has learned about its
// servers from the writes is out of date when the next write arrives. A store may refuse a part of the burst.
func (l *openLoop) writeThenRead(ctx context.Context, writers int) error {
	var group sync.WaitGroup
	errs := make([]error, writers*burstWrites)
	for writer := range writers {
		value := l.values.Next(l.random)
		group.Go(func() {
			for i := writer; i < len(errs); i += writers {
				ctx, cancel := context.WithTimeout(ctx, callDeadline)
				errs[i] = l.call(ctx, callPut, load.KeyName(int64(i%l.keys)), value)
				cancel()
			}
		})
	}
	group.Wait()
	if !slices.Contains(errs, nil) {
		return fmt.Errorf("send the burst of writes: %w", errs[0])
	}

	l.readsOnly = true
	defer func() { l.readsOnly = false }()
	_, err := l.runDuring(ctx, func() error { return timeutil.Sleep(ctx, readPeriod) })
	return err
}

// nextOp chooses at random, because a fixed cycle could stay in step with a client's rotation through the servers.
// Compare-and-set takes the keys in turn, so that no two operations in flight conflict.
func (l *openLoop) nextOp() (op, key string) {
	op, index := l.mix[l.random.IntN(len(l.mix))], l.random.IntN(l.keys)
	if l.readsOnly {
		op = callGet
	}
	if op == callCAS {
		l.casCount++
		index = l.casCount % l.keys
	}
	return op, load.KeyName(int64(index))
}

// runDuring starts every operation that is due before period returns, and then waits for those operations. It returns the
// outcomes in the order of the schedule, and the error of period.
func (l *openLoop) runDuring(ctx context.Context, period func() error) (outcomes []*outcome, err error) {
	running, stop := context.WithCancel(context.Background())
	defer stop()
	sleeper := timeutil.NewSleeper(running, l.isPrecise)
	defer sleeper.Close()
	var group sync.WaitGroup
	var length time.Duration // valid once running is canceled
	start := time.Now()
	group.Go(func() {
		err = period()
		length = time.Since(start)
		stop()
	})
	for i := 0; ; i++ {
		due := time.Duration(i) * time.Second / time.Duration(l.rate)
		if sleeper.Sleep(due - time.Since(start)); running.Err() != nil && due >= length {
			break
		}
		op, key := l.nextOp()
		value, o := l.values.Next(l.random), &outcome{op: op, due: due}
		outcomes = append(outcomes, o)
		group.Go(func() {
			ctx, cancel := context.WithDeadline(ctx, start.Add(due+l.deadline))
			defer cancel()
			o.lag = time.Since(start) - due
			o.err = l.call(ctx, op, key, value)
			o.latency = time.Since(start) - due
		})
	}
	group.Wait()
	return outcomes, cmp.Or(err, context.Cause(ctx))
}
