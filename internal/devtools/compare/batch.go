package main

import (
	"context"
	"fmt"
	"math/rand/v2"

	"cartwheel/internal/tools/bench/load"
	"cartwheel/internal/tools/bench/workload"
)

// maxBatchKeys is the size of a batch, unless there are too few keys or the values are too large for an etcd transaction.
const maxBatchKeys = 100

// singleOpOf returns the operation that a batch performs for each of its keys, or "" if name is not a batch operation.
func singleOpOf(name string) string {
	return map[string]string{putBatch: put, getBatch: getQuorum}[name]
}

// batcher is one client's access to batches. Each method needs one round trip, and fails if it fails for any key.
type batcher interface {
	put(ctx context.Context, values map[string][]byte) error
	get(ctx context.Context, keys []string) (values [][]byte, err error)
}

// configureBatchLoad makes a load perform putBatch or getBatch.
func (p *plan) configureBatchLoad(l *load.Config, c *cluster, name string) {
	values := l.Sizes.Values(p.seed)
	l.Clients = p.batches.Clients
	l.Connect = func(_ context.Context, client int) (load.Operate, error) {
		store := c.connectBatcher(client)
		return func(ctx context.Context, op workload.Op) error {
			// The load generator draws one key for each operation, which seeds the choice of the batch.
			random := rand.New(rand.NewPCG(uint64(op.Key), uint64(client)))
			keys := p.drawBatchKeys(random)
			if name == getBatch {
				return c.recordError(ctx, p.readAndCheck(ctx, store, keys))
			}
			batch := make(map[string][]byte, len(keys))
			for _, key := range keys {
				batch[key] = values.Next(random)
			}
			return c.recordError(ctx, store.put(ctx, batch))
		}, nil
	}
}

// drawBatchKeys returns uniformly chosen keys. They are distinct, because etcd rejects a transaction that writes a key twice.
func (p *plan) drawBatchKeys(random *rand.Rand) (keys []string) {
	drawn := make(map[int64]bool, p.batches.Keys)
	for len(keys) < p.batches.Keys {
		if key := random.Int64N(int64(p.keys)); !drawn[key] {
			drawn[key] = true
			keys = append(keys, load.KeyName(key))
		}
	}
	return keys
}

// readAndCheck reads a batch, and fails unless every key has a value of the size that was written.
func (p *plan) readAndCheck(ctx context.Context, store batcher, keys []string) error {
	values, err := store.get(ctx, keys)
	if err != nil {
		return err
	}
	if len(values) != len(keys) {
		return fmt.Errorf("a batch of %d keys returned %d values", len(keys), len(values))
	}
	for i, value := range values {
		if len(value) != p.valueBytes {
			return fmt.Errorf("the value of key %s has %d bytes instead of %d", keys[i], len(value), p.valueBytes)
		}
	}
	return nil
}
