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
	// One request of a bulk load stays within what etcd allows a transaction.
	bulkKeys    = 128
	bulkBytes   = 1 << 20
	bulkWriters = 6

	// Servers are calm when together they take less than calmCores for some time.
	calmCores     = 0.2
	calmAfterLoad = 500 * time.Millisecond
	calmAfterTurn = 100 * time.Millisecond
	calmWithin    = time.Minute
)

// grow writes the keys from first up to end, and lets the servers finish the work that this leaves behind.
func (p *plan) grow(ctx context.Context, c *cluster, first, end int) error {
	if err := p.fillInBulk(ctx, c, first, end); err != nil {
		return err
	}
	return c.awaitCalm(ctx, calmAfterLoad)
}

// fill writes each key with a request of its own.
func (p *plan) fill(ctx context.Context, c *cluster, first, end int) error {
	config, err := p.load(c, put, end)
	if err != nil {
		return err
	}
	return load.FillFrom(ctx, config, int64(first), new(atomic.Int64))
}

func (p *plan) fillInBulk(ctx context.Context, c *cluster, first, end int) error {
	values := workload.Sizes{Min: p.bytes, Max: p.bytes}.Values(p.seed)
	each := min(bulkKeys, bulkBytes/p.bytes)
	errs := make([]error, bulkWriters)
	var writers sync.WaitGroup
	for i := range bulkWriters {
		writers.Go(func() {
			random := workload.Rand(p.seed, i)
			for at := first + i*each; at < end && errs[i] == nil; at += bulkWriters * each {
				some := map[string][]byte{}
				for key := at; key < min(at+each, end); key++ {
					some[load.KeyName(int64(key))] = values.Next(random)
				}
				errs[i] = c.await(ctx, func(ctx context.Context) error { return c.putMany(ctx, some) })
			}
		})
	}
	writers.Wait()
	return errors.Join(errs...)
}

// awaitCalm gives up after calmWithin: what servers still do by then counts as the cost of their operations.
func (c *cluster) awaitCalm(ctx context.Context, calmFor time.Duration) error {
	for range calmWithin / calmFor {
		before := c.cpu()
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-time.After(calmFor):
		}
		if c.cpu()-before < calmCores*calmFor.Seconds() {
			break
		}
	}
	return nil
}
