package buckets

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"cartwheel/internal/data/keyops"
	"cartwheel/internal/data/scan"
	"cartwheel/internal/repair/throttle"
	"cartwheel/quorum"
	"cartwheel/ring"
)

const (
	// Each of dropWorkers reads dropGroupKeys keys together, and then deletes them concurrently, so
	// that the deletes share disk syncs. A larger group would lengthen the time between a read and
	// its delete, in which a last-write-wins bucket loses a client's write.
	dropWorkers   = 4
	dropGroupKeys = 32
	// dropScanTimeout bounds that time if an owner is slow. A scan waits for a quarter of its timeout.
	dropScanTimeout = 2 * time.Second
	// dropChargeKeys is the number of keys for which a drop waits for the throttles at once.
	dropChargeKeys = 256
	// This node pays one unit of its throttle for coordinating the deletes of coordinatedPerUnit
	// keys. Each owner pays one unit for a key.
	coordinatedPerUnit = 4
	typicalOwners      = 3
)

// keyAction handles one key of a drop. read is the result of a read of that key, or nil.
type keyAction = func(ctx context.Context, key string, read *quorum.GetResult) error

// forEachKey calls do concurrently for every key of the drop, at the rate of the repair throttles,
// and waits for the calls. It passes errors to stop.
func (d *drop) forEachKey(ctx context.Context, stop func(error), do keyAction) {
	groups := make(chan []ring.Key)
	var workers sync.WaitGroup
	for range dropWorkers {
		workers.Go(func() {
			for keys := range groups {
				d.handleGroup(ctx, keys, stop, do)
			}
		})
	}

	if err := d.produceGroups(ctx, groups); err != nil {
		stop(err)
	}
	close(groups)
	workers.Wait()
}

// produceGroups sends all keys of the drop to the channel, at the rate that the throttles allow.
func (d *drop) produceGroups(ctx context.Context, groups chan<- []ring.Key) error {
	send := func(names []string) error {
		for chunk := range slices.Chunk(names, dropChargeKeys) {
			keys := make([]ring.Key, len(chunk))
			for i, name := range chunk {
				keys[i] = ring.Key{Type: d.bucket.Type, Bucket: d.bucket.Bucket, Key: name}
			}

			if err := d.waitForThrottles(ctx, keys); err != nil {
				return err
			}

			for group := range slices.Chunk(keys, dropGroupKeys) {
				groups <- group
			}
		}
		return nil
	}
	return d.readRange(func(q scan.Query) error { return d.group.cfg.Lister.List(ctx, q, send) })
}

// waitForThrottles charges this node for coordinating the deletes of keys and for the values that
// it has read, and charges the owners for the deletes.
func (d *drop) waitForThrottles(ctx context.Context, keys []ring.Key) error {
	background := d.group.cfg.Background
	readCost := throttle.ScanCost(0, int(d.unchargedBytes.Swap(0)))

	if background.ChargeOwners == nil {
		return background.Wait(ctx, max(typicalOwners*len(keys), readCost))
	}

	if err := background.Wait(ctx, max(len(keys)/coordinatedPerUnit, readCost)); err != nil {
		return err
	}
	return background.ChargeOwners(ctx, keys)
}

// handleGroup calls do for the keys, and waits for the calls. It reads as many keys together as
// possible, because a single read would put its record into the owners' caches.
func (d *drop) handleGroup(ctx context.Context, keys []ring.Key, stop func(error), do keyAction) {
	for len(keys) > 0 {
		reads := d.scanKeys(ctx, keys)
		hasProgress := slices.ContainsFunc(reads, func(read *quorum.GetResult) bool { return read != nil })

		var unread []ring.Key
		var actions sync.WaitGroup
		for i, key := range keys {
			if reads[i] == nil && hasProgress { // The scan may have reached its limit on bytes.
				unread = append(unread, key)
				continue
			}

			actions.Go(func() {
				if err := do(ctx, key.Key, reads[i]); err != nil {
					stop(fmt.Errorf("delete the key %q: %s", key.Key, dropCause(err)))
				}
			})
		}

		actions.Wait()
		keys = unread
	}
}

// scanKeys reads the keys together. The result for a key is nil if that key needs a read of its own.
func (d *drop) scanKeys(ctx context.Context, keys []ring.Key) []*quorum.GetResult {
	scanner, canScan := d.group.cfg.Background.Coordinator.(keyops.Scanner)
	if !canScan || d.consistent {
		return make([]*quorum.GetResult, len(keys))
	}

	options := d.options
	options.Timeout = min(options.Timeout, dropScanTimeout)
	return scanner.GetScanned(ctx, keys, options)
}

// readKey returns the result of the scan if there is one, and otherwise reads the key.
func (d *drop) readKey(ctx context.Context, key ring.Key, scanned *quorum.GetResult) (quorum.GetResult, error) {
	if scanned != nil {
		return *scanned, nil
	}

	request := quorum.GetRequest{Key: key, Room: &d.group.router.ResponseBudget, Options: d.options}
	return d.group.cfg.Background.Coordinator.Get(ctx, request)
}
