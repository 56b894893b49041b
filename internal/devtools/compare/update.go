package main

import (
	"context"
	"sync/atomic"

	"cartwheel/internal/tools/bench/load"
	"cartwheel/internal/tools/bench/workload"
)

// updater is one client's read-modify-write. It reads a key, which may have no value, and writes the new value in such a
// way that a concurrent write would not be lost.
type updater func(ctx context.Context, key string, value []byte) error

// updateKeys returns the number of keys for read-modify-write. There is at least one key for each client.
func (p *plan) updateKeys() int { return max(p.keys, p.clients) }

// updateLoad returns a value for load.Config.Connect with which each client updates the key that choose returns. No other
// operation uses these keys.
func (c *cluster) updateLoad(choose func(client int, key int64) int64) func(context.Context, int) (load.Operate, error) {
	return func(ctx context.Context, client int) (load.Operate, error) {
		update, err := c.connectUpdater(ctx, client)
		operate := c.wrapOperation(func(ctx context.Context, key string, value []byte) error { return update(ctx, "u-"+key, value) })
		return func(ctx context.Context, op workload.Op) error {
			op.Key = choose(client, op.Key)
			return operate(ctx, op)
		}, err
	}
}

// configureUpdateLoad makes a load perform read-modify-write. The clients divide the keys among themselves, so every system
// needs exactly two round trips for an operation.
func (p *plan) configureUpdateLoad(l *load.Config, c *cluster) {
	l.Connect = c.updateLoad(func(client int, key int64) int64 {
		return ownKey(key, int64(client), int64(p.clients), int64(p.updateKeys()))
	})
}

// fillUpdateKeys writes the keys for read-modify-write, and waits until the servers are idle.
func (p *plan) fillUpdateKeys(ctx context.Context, c *cluster) error {
	l, err := p.loadConfig(c, readModifyWrite, p.updateKeys())
	if err != nil {
		return err
	}
	l.Connect = c.updateLoad(func(_ int, key int64) int64 { return key })
	if err := load.Fill(ctx, l, new(atomic.Int64)); err != nil {
		return err
	}
	c.hasUpdateKeys = true
	c.takeFirstError() // Fill has retried the failed writes, so they do not belong to the next trial.
	return c.waitUntilIdle(ctx, idleAfterLoad)
}
