package bulk

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"cartwheel/client"
)

var (
	errStale           = errors.New("the key was deleted in Riak, but has a value in Cartwheel")
	errOnlyInCartwheel = errors.New("the key is only in Cartwheel; it was written there, or was deleted in Riak after an earlier pass")
)

// checkUnlistedKeys asks Riak for each key that only Cartwheel lists. If Riak has a value, all of its lists were incomplete.
func (b *bucketImport) checkUnlistedKeys(ctx context.Context) error {
	b.list.startList(inCartwheel)
	err := b.listInCartwheel(ctx, func(opts client.ListOptions) error {
		for key, err := range b.Client.Keys(ctx, b.to.bucket, opts) {
			if err == nil {
				err = b.list.add(key)
			}
			if err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		return err
	}

	return b.list.eachStep(func(keys []rankedKey) error {
		return b.copyKeys(ctx, slices.DeleteFunc(keys, func(k rankedKey) bool { return !k.lists.isOnlyInCartwheel() }))
	})
}

// deleteSurplus deletes the keys in b.surplus, unless Riak's lists may be incomplete. It reports each key by name.
func (b *bucketImport) deleteSurplus(ctx context.Context) error {
	reason := whyNotDelete(b.currentResult(), b.completeLists, !b.bucketsInDoubt)
	remove := func(ctx context.Context, c *keyCopy) error {
		if reason != "" {
			return errors.New(reason)
		}
		return c.deleteOnce(ctx)
	}
	count := func(c *keyCopy, err error) error {
		if err != nil {
			b.OnKeyError(c.key, fmt.Errorf("the surplus key was not deleted: %w", err))
			return nil
		}
		b.result.Stale--
		b.result.Removed++
		b.OnDelete(c.key)
		return nil
	}
	return b.surplus.eachStep(func(keys []rankedKey) error { return b.processKeys(ctx, keys, remove, count) })
}

// deleteOnce makes one attempt to delete a key in Cartwheel, if all of Riak's primaries confirm that the key has no value.
// It reads Cartwheel first, so that it cannot delete a value that is written after that confirmation.
func (c *keyCopy) deleteOnce(ctx context.Context) error {
	target, err := c.headTarget(ctx)
	if target == nil {
		return err
	}

	if err := c.from.checkNameArrives(ctx, c.key); err != nil {
		return err
	}
	source, err := c.from.getFromAllPrimaries(ctx, c.key)
	if err != nil {
		return err
	}
	if len(source.values) > 0 {
		return errors.New("the key has a value in Riak again; " + WaitForTransfers)
	}

	opts := client.DeleteOptions{Quorum: strictQuorum(), Context: target.Context}
	consistent, err := c.to.isConsistent(ctx)
	if err != nil {
		return err
	}
	if consistent {
		opts.Consistency = client.ConsistencyLinearizable
	}
	if _, err := c.to.client.Delete(ctx, c.key, opts); err != nil && !errors.Is(err, client.ErrNotFound) {
		return err
	}

	if target, err = c.headTarget(ctx); target != nil {
		return errors.New("a client has written the key in Cartwheel meanwhile")
	}
	return err
}

// headTarget returns the key's object in Cartwheel without its values, or nil if the key has no value.
func (c *keyCopy) headTarget(ctx context.Context) (*client.Object, error) {
	opts, err := c.readOptions(ctx)
	if err != nil {
		return nil, err
	}

	o, err := c.to.client.Head(ctx, c.key, opts)
	if errors.Is(err, client.ErrNotFound) {
		return nil, nil
	}
	return o, err
}
