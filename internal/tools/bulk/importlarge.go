package bulk

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"sync"

	"cartwheel/client"
	"cartwheel/internal/base/valuesize"
)

// maxLargeCopies is the number of objects above maxOrdinaryResponse that an import holds at a time. Other workers wait.
const maxLargeCopies = 2

// errLimitPending marks the refusal of a node that may not have received the new property yet.
var errLimitPending = errors.New("the raised max_value_bytes is not in effect")

// valueLimit raises the max_value_bytes of a bucket when the first value needs that. The zero value never does.
type valueLimit struct {
	bytes int          // the limit before the import
	raise func() error // acts only once, and is safe for concurrent use
}

// newValueLimit returns the limit of a bucket with the given properties. It raises the property straight to its maximum,
// because each change must reach all nodes, and because the application could write larger values to Riak.
func (b *bucketImport) newValueLimit(ctx context.Context, props map[string]any) valueLimit {
	if b.KeepProps {
		return valueLimit{}
	}
	limit := valueLimit{bytes: valuesize.DefaultLimit}
	if n, err := strconv.ParseFloat(fmt.Sprint(props["max_value_bytes"]), 64); err == nil && n > 0 {
		limit.bytes = int(n)
	}

	limit.raise = sync.OnceValue(func() error {
		err := b.retryTransient(ctx, func() error {
			return b.Client.SetProperties(ctx, b.to.bucket, map[string]any{"max_value_bytes": valuesize.MaxLimit})
		})
		if err != nil { // The cause is not wrapped, because it must neither be retried nor stop the smaller values.
			return uncopyableError("raise max_value_bytes for this value: " + err.Error())
		}
		b.note("raised max_value_bytes from %d to %d, because Riak has larger values", limit.bytes, valuesize.MaxLimit)
		return nil
	})
	return limit
}

// put stores one value, and first raises the bucket's limit if necessary.
func (c *keyCopy) put(ctx context.Context, v client.Value, opts client.PutOptions) error {
	if c.wasFinished {
		return errMayBeGone
	}

	needsRaise := c.limit.raise != nil && len(v.Body) > c.limit.bytes
	if needsRaise {
		if err := c.limit.raise(); err != nil {
			return err
		}
	}

	_, err := c.to.client.Put(ctx, c.key, v, opts)
	if needsRaise && errors.Is(err, client.ErrTooLarge) {
		return fmt.Errorf("%w: %w", errLimitPending, err)
	}
	return err
}

// retryWithinMemory retries an attempt like retryTransient. If Riak's object turns out to be large, it waits for one of
// maxLargeCopies slots, and starts again. It holds neither a connection nor the object while it waits.
func (b *bucketImport) retryWithinMemory(ctx context.Context, attempt func(context.Context) error) error {
	err := b.retryTransient(ctx, func() error { return attempt(ctx) })
	if !errors.Is(err, errResponseTooLarge) {
		return err
	}

	select {
	case b.largeSlots <- struct{}{}:
		defer func() { <-b.largeSlots }()
	case <-ctx.Done():
		return ctx.Err()
	}
	ctx = context.WithValue(ctx, largeResponseKey{}, true)
	return b.retryTransient(ctx, func() error { return attempt(ctx) })
}
