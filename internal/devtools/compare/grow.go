package main

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"cartwheel/internal/tools/bench/load"
	"cartwheel/internal/tools/bench/workload"
)

const (
	// These limits keep each request of a bulk load within the size of an etcd transaction.
	bulkKeys    = 128
	bulkBytes   = 1 << 20
	bulkWriters = 6

	// The servers are idle once they together use less than idleCores for the given period.
	idleCores      = 0.2
	idleAfterLoad  = 500 * time.Millisecond
	idleAfterTrial = 100 * time.Millisecond
	idleTimeout    = time.Minute
)

// fillOneByOne writes the given number of keys, each with its own request.
func (p *plan) fillOneByOne(ctx context.Context, c *cluster, keys int) error {
	config, err := p.loadConfig(c, put, keys)
	if err != nil {
		return err
	}
	return load.Fill(ctx, config, new(atomic.Int64))
}

// fillInBulk writes the keys in [first, end) in concurrent batches, and retries batches that fail.
func (p *plan) fillInBulk(ctx context.Context, c *cluster, first, end int) error {
	values := workload.Sizes{Min: p.valueBytes, Max: p.valueBytes}.Values(p.seed)
	batchSize := min(bulkKeys, bulkBytes/p.valueBytes)
	errs := make([]error, bulkWriters)
	var writers sync.WaitGroup
	for i := range bulkWriters {
		writers.Go(func() {
			random := workload.Rand(p.seed, i)
			for at := first + i*batchSize; at < end && errs[i] == nil; at += bulkWriters * batchSize {
				batch := map[string][]byte{}
				for key := at; key < min(at+batchSize, end); key++ {
					batch[load.KeyName(int64(key))] = values.Next(random)
				}
				errs[i] = c.retryUntilSuccess(ctx, func(ctx context.Context) error { return c.putMany(ctx, batch) })
			}
		})
	}
	writers.Wait()
	return errors.Join(errs...)
}

// waitUntilIdle blocks until the servers have used almost no CPU time for one period. It gives up
// without an error after idleTimeout, and any remaining background work then counts as the cost of
// later operations.
func (c *cluster) waitUntilIdle(ctx context.Context, period time.Duration) error {
	for range idleTimeout / period {
		before := c.serverCPUSeconds()
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-time.After(period):
		}
		if c.serverCPUSeconds()-before < idleCores*period.Seconds() {
			break
		}
	}
	return nil
}
