package main

import (
	"context"
	"errors"
	"strconv"
	"sync/atomic"

	"cartwheel/internal/tools/bench/load"
	"cartwheel/internal/tools/bench/workload"
)

// linearizableOps returns the names of the linearizable operations, in the order of their trials.
// Creates come last, because they make the stores grow.
func linearizableOps() []string { return []string{compareAndSet, getLinearizable, putOneKey, create} }

// registers is one client's access to linearizable keys. Each method sends one request, and returns
// the version that it has read or created.
type registers interface {
	get(ctx context.Context, key string) (uint64, error)
	put(ctx context.Context, key string, value []byte) (uint64, error)
	// putIf fails unless the key has the given version. The version 0 means that the key has no value.
	putIf(ctx context.Context, key string, value []byte, version uint64) (uint64, error)
}

// registerName returns the name of a linearizable key, which no other operation uses.
func registerName(i int64) string { return "r-" + load.KeyName(i) }

// fillRegisters writes the linearizable keys, stores their versions in c.versions, and waits until
// the servers are idle. There is at least one key for each client.
func (p *plan) fillRegisters(ctx context.Context, c *cluster) error {
	c.versions = make([]uint64, max(p.keys, p.clients))
	l, err := p.loadConfig(c, compareAndSet, len(c.versions))
	if err != nil {
		return err
	}
	l.Connect = c.registerLoad(func(ctx context.Context, r registers, _ int, op workload.Op) (err error) {
		c.versions[op.Key], err = r.put(ctx, registerName(op.Key), op.Value)
		return err
	})
	if err := load.Fill(ctx, l, new(atomic.Int64)); err != nil {
		return err
	}
	c.takeFirstError() // Fill has retried the failed writes, so they do not belong to the next trial.
	return c.waitUntilIdle(ctx, idleAfterLoad)
}

// configureRegisterLoad makes a load perform one of the linearizable operations.
func (p *plan) configureRegisterLoad(l *load.Config, c *cluster, name string) {
	l.Connect = c.registerLoad(func(ctx context.Context, r registers, client int, op workload.Op) (err error) {
		switch name {
		case compareAndSet:
			err = c.compareAndSet(ctx, r, ownKey(op.Key, int64(client), int64(p.clients), int64(len(c.versions))), op.Value)
		case create:
			_, err = r.putIf(ctx, "new-"+strconv.FormatUint(uint64(c.createdKeys.Add(1))*0x9e3779b97f4a7c15, 16), op.Value, 0)
		case getLinearizable:
			_, err = r.get(ctx, registerName(op.Key))
		case putOneKey:
			_, err = r.put(ctx, "one-key", op.Value)
		}
		return err
	})
}

// ownKey returns a key near the given one that only this client writes. Every compare-and-set
// therefore succeeds with one request, and both stores do the same work.
func ownKey(key, client, clients, keys int64) int64 {
	if key += client - key%clients; key >= keys {
		key -= clients
	}
	return key
}

// compareAndSet writes a key on its last known version. After a failure it reads the key, because
// the write may have been applied.
func (c *cluster) compareAndSet(ctx context.Context, r registers, key int64, value []byte) error {
	version, err := r.putIf(ctx, registerName(key), value, c.versions[key])
	if err != nil {
		var readErr error
		if version, readErr = r.get(ctx, registerName(key)); readErr != nil {
			return errors.Join(err, readErr)
		}
	}
	c.versions[key] = version
	return err
}

// registerLoad returns a value for load.Config.Connect with which each client calls do.
func (c *cluster) registerLoad(do func(context.Context, registers, int, workload.Op) error) func(context.Context, int) (load.Operate, error) {
	return func(_ context.Context, client int) (load.Operate, error) {
		r := c.connectRegisters(client)
		return func(ctx context.Context, op workload.Op) error {
			return c.recordError(ctx, do(ctx, r, client, op))
		}, nil
	}
}
