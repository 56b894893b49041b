package transfer

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"cartwheel/internal/base/valuesize"
	"cartwheel/internal/cluster"
	"cartwheel/internal/cluster/rpc"
)

// A sorted batch is a large batch for a range of one partition that the receiver probably lacks. The
// receiver's store can then write it as one table. It has the encoding of an ordinary batch, but is
// acknowledged as a whole, and is not charged to any throttle.

const (
	maxSortedItems = 1 << 15
	maxSortedBytes = 8 << 20
	// sortedTimeout limits one call, in addition to its transfer time. The store may have to wait
	// for a compaction.
	sortedTimeout = 2 * callTimeout
)

// The response says whether the receiver had room for the batch. The handler holds the grace period,
// so that no key is deleted and reaped while an older version waits to be stored.
var sortedEndpoint = rpc.Endpoint[[]byte, bool]{
	Kind: cluster.KindSortedTransfer, Data: rpc.SendsObjects, HoldGrace: true, MaxServeTime: time.Minute,
	Request: rpc.Bytes(), Response: rpc.JSON[bool](),
}

// IngestFunc stores items of one partition, which are in ascending order of name, as if by
// [Store].Merge. It blocks until they are durable, and returns the items that it has not stored.
type IngestFunc = func(ctx context.Context, items []cluster.Item) (rest []cluster.Item, err error)

// isSorted reports whether the items belong to one partition, and have ascending names.
func isSorted(items []cluster.Item) bool {
	for i := 1; i < len(items); i++ {
		if items[i].Partition != items[0].Partition || items[i].Name <= items[i-1].Name {
			return false
		}
	}
	return len(items) > 0
}

// SendSorted sends the items to a member as one sorted batch, under the given ring version. If it
// returns false without an error, the items do not form such a batch or the member has no room for
// it, and the caller must use a [Sender].
func SendSorted(ctx context.Context, call cluster.Call, member string, version uint64, items []cluster.Item) (isStored bool, err error) {
	size := headerBytes
	for i := range items {
		size += itemBytes(&items[i])
	}
	if len(items) > maxSortedItems || size > maxSortedBytes || !isSorted(items) {
		return false, nil
	}

	ctx, cancel := context.WithTimeout(ctx, sortedTimeout+valuesize.TransferTime(int64(size)))
	defer cancel()

	isStored, err = sortedEndpoint.Call(ctx, call, member, encodeBatch(version, items, size))
	if err != nil {
		return false, fmt.Errorf("send %d objects to member %s: %w", len(items), member, err)
	}
	return isStored, nil
}

// RegisterSorted registers the receiver for sorted batches, which it stores with ingest.
func (r *Receiver) RegisterSorted(s *rpc.Server, ingest IngestFunc) {
	sortedEndpoint.Handle(s, func(ctx context.Context, _ string, payload []byte) (isStored bool, err error) {
		if r.admitBatch(len(payload)) > 0 {
			return false, nil
		}
		defer r.releaseBatch(len(payload))

		return true, r.storeSorted(ctx, payload, ingest)
	})
}

// storeSorted returns nil when all items of a sorted batch are durable.
func (r *Receiver) storeSorted(ctx context.Context, payload []byte, ingest IngestFunc) error {
	version, items, err := decodeBatchOf(payload, maxSortedItems)
	if err != nil {
		return err
	}
	if !isSorted(items) {
		return fmt.Errorf("%w: the items are not sorted", ErrMalformed)
	}
	if err := r.checkOwnsAll(version, items); err != nil {
		return err
	}

	rest, err := ingest(ctx, items)
	if err != nil {
		return err
	}

	for chunk := range slices.Chunk(rest, MaxBatchItems) { // More merges could overflow the store's queue.
		if err := r.mergeAll(chunk); err != nil {
			return err
		}
	}

	r.stats.stored.Add(uint64(len(items)))
	return nil
}

func (r *Receiver) checkOwnsAll(version uint64, items []cluster.Item) error {
	view := r.cfg.View()
	if view == nil || view.At(version) == nil {
		return errors.New(wrongRingResponse(view, version).text)
	}

	for _, it := range items {
		if !view.Holds(view.At(version), it.Partition, it.Name, it.N) {
			return fmt.Errorf("this node does not own partition %d in ring version %d", it.Partition, version)
		}
	}
	return nil
}

// mergeAll merges the items, waits for all merges, and returns the first error.
func (r *Receiver) mergeAll(items []cluster.Item) (firstErr error) {
	outcomes := make(chan error, len(items))
	for _, it := range items {
		r.cfg.Store.Merge(it.Partition, it.Name, it.Object, func(err error) { outcomes <- err })
	}

	for range items {
		if err := <-outcomes; firstErr == nil {
			firstErr = err
		}
	}
	return firstErr
}
