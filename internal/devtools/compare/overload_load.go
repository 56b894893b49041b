package main

import (
	"context"
	"errors"
	"fmt"
	"math"
	"net/http"
	"os"
	"runtime"
	"slices"
	"syscall"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"cartwheel/internal/base/timeutil"
	"cartwheel/internal/tools/bench/load"
	"cartwheel/internal/tools/bench/workload"
)

const (
	// overloadDeadline is the time after a request's scheduled start at which its client gives up.
	overloadDeadline = time.Second

	// The generator has not kept up if it starts over 1% of the requests more than maxLag late. Above
	// maxGeneratorCPU, requests may also queue inside a client library, where no lag shows.
	maxLag          = overloadDeadline / 10
	maxGeneratorCPU = 0.9

	// mixedOps is the operation that reads or writes, as --writes says.
	mixedOps = "mixed"
)

var errNoCapacity = errors.New("measure the capacity: no request has finished; use a longer --for")

// mix returns a list from which operations are drawn uniformly.
func (s overloadSettings) mix() []string {
	writes := slices.Repeat([]string{callPut}, s.writePercent)
	reads := slices.Repeat([]string{callGet}, 100-s.writePercent)
	return append(writes, reads...)
}

// configureWaitingClients makes the cluster's closed loops use the same client as the open loop.
func (p *plan) configureWaitingClients(c *cluster, call caller) {
	c.configureLoad = func(l *load.Config, op string) {
		mix := []string{callPut}
		if op == mixedOps {
			mix = p.overload.mix()
		}

		l.Connect = func(_ context.Context, i int) (load.Operate, error) {
			random := workload.Rand(p.seed+1, i) // With p.seed, the operation would depend on the key.
			return c.wrapOperation(func(ctx context.Context, key string, value []byte) error {
				return call(ctx, mix[random.IntN(len(mix))], key, value)
			}), nil
		}
	}
}

// crowdFactors multiply --clients, because a store that batches its work gains from more clients.
var crowdFactors = []int{1, 4, 16}

// measureCapacity returns the highest rate of several numbers of waiting clients.
func (p *plan) measureCapacity(ctx context.Context, c *cluster) (float64, error) {
	highest := 0.0
	for _, factor := range crowdFactors {
		crowd := *p
		crowd.clients *= factor
		rate, err := crowd.measureRate(ctx, c)
		if err != nil {
			return 0, err
		}
		highest = max(highest, rate)
	}
	return highest, nil
}

// measureRate returns the requests per second of clients that wait for their responses.
func (p *plan) measureRate(ctx context.Context, c *cluster) (float64, error) {
	sample, err := p.measureTrial(ctx, c, trial{op: op{name: mixedOps}, duration: p.trialDuration, keys: p.keys})
	switch {
	case err != nil:
		return 0, fmt.Errorf("measure the capacity: %w", err)
	case sample.Errors > 0:
		return 0, fmt.Errorf("measure the capacity: %d requests have failed: %s", sample.Errors, sample.Error)
	case sample.Rate == 0:
		return 0, errNoCapacity
	}
	return sample.Rate, nil
}

// offerLoad measures one point. The load continues until the last measured request has reached its
// deadline, because that request would otherwise have no later requests to compete with.
func (p *plan) offerLoad(ctx context.Context, call caller, multiple, capacity float64) (OverloadPoint, error) {
	loop := p.newOpenLoop(int(math.Ceil(multiple * capacity)))
	loop.call = call
	loop.mix = p.overload.mix()
	loop.deadline = overloadDeadline
	loop.isPrecise = false // Waking once per millisecond is cheaper than waking for each request.

	point := OverloadPoint{Multiple: multiple}
	outcomes, err := loop.runDuring(ctx, func() error {
		if err := timeutil.Sleep(ctx, p.warmUp); err != nil {
			return err
		}

		start, cpuAtStart := time.Now(), cpuSeconds(os.Getpid())
		err := timeutil.Sleep(ctx, p.trialDuration+overloadDeadline)
		available := time.Since(start).Seconds() * float64(runtime.GOMAXPROCS(0))
		point.GeneratorCPU = (cpuSeconds(os.Getpid()) - cpuAtStart) / available
		return err
	})

	point.summarize(outcomes, p.warmUp, p.warmUp+p.trialDuration)
	point.GeneratorLimit = findGeneratorLimit(outcomes, p.warmUp, point.GeneratorCPU)
	return point, err
}

// summarize sets the rates and the latency from the requests that really started in [begin, end).
func (p *OverloadPoint) summarize(outcomes []*outcome, begin, end time.Duration) {
	var served, failed []*outcome
	var refused, timedOut int
	for _, o := range outcomes {
		started := o.due + o.lag
		wasSent := o.lag < overloadDeadline && !lacksSockets(o.err)
		if !wasSent || started < begin || started >= end {
			continue
		}

		switch {
		case o.latency >= overloadDeadline:
			timedOut++
		case o.err == nil:
			served = append(served, o)
		case isRefusal(o.err):
			refused++
		default:
			failed = append(failed, o)
		}
	}

	perSecond := func(count int) float64 { return float64(count) / (end - begin).Seconds() }
	p.Offered = perSecond(len(served) + refused + timedOut + len(failed))
	p.Served = perSecond(len(served))
	p.Refused = perSecond(refused)
	p.TimedOut = perSecond(timedOut)
	p.Failed = perSecond(len(failed))
	p.P99 = summarizeOutcomes(served).P99
	p.Error = summarizeOutcomes(failed).Error
}

// findGeneratorLimit says why the generator has not kept its rate since begin, or returns "".
func findGeneratorLimit(outcomes []*outcome, begin time.Duration, cpuShare float64) string {
	var due, late int
	for _, o := range outcomes {
		if o.due < begin {
			continue
		}
		if lacksSockets(o.err) {
			return "the generator ran out of sockets: " + o.err.Error()
		}
		due++
		if o.lag > maxLag {
			late++
		}
	}

	switch {
	case late*100 > due:
		return fmt.Sprintf("the generator started %d of %d requests more than %v late", late, due, maxLag)
	case cpuShare > maxGeneratorCPU:
		return fmt.Sprintf("the generator used %.0f%% of its cores", 100*cpuShare)
	}
	return ""
}

func isRefusal(err error) bool {
	return errors.Is(err, load.StatusError(http.StatusServiceUnavailable)) || errors.Is(err, rpctypes.ErrTooManyRequests)
}

// lacksSockets reports whether this process had no file descriptor or port for a connection.
func lacksSockets(err error) bool {
	return errors.Is(err, syscall.EMFILE) || errors.Is(err, syscall.EADDRNOTAVAIL)
}
