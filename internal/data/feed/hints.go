package feed

import (
	"context"
	"fmt"
	"slices"

	"cartwheel/internal/cluster"
	"cartwheel/internal/data/coverage"
	"cartwheel/ring"
	"cartwheel/storage"
	"cartwheel/vclock"
)

// If a membership change replaces most of a key's owners, an event can show a write that reads still miss. When the ring
// switches, reads return that write although no replica changes, so a cache would get no further event.
//
// A next owner that shows such a write to a reader therefore first stores it as hints for the owners that lose the key.
// Either those owners get the write and log it, or the hints outlast the change, and their delivery is logged (see
// MustLogDelivery).

// ownersAround returns a partition's owners before and after the membership change, which must be in progress.
func ownersAround(r *ring.Ring, partition uint16, nVal int) (current, next []int) {
	read, unread := r.ReadOwners(partition, nVal), r.Also().Owners(partition, nVal)
	if r.Stage() == ring.StageSwitching {
		return unread, read
	}
	return read, unread
}

// replacesMostOwners reports whether a membership change in progress keeps so few of a partition's owners in the zone that
// a quorum read can miss all of them. The zone "" stands for all zones.
func replacesMostOwners(r *ring.Ring, partition uint16, nVal int, zone string) bool {
	if r.Also() == nil {
		return false
	}

	current, next := ownersAround(r, partition, nVal)
	current = coverage.InZone(r, current, zone)
	staying := 0
	for _, m := range current {
		if slices.Contains(next, m) {
			staying++
		}
	}
	return len(current) > 0 && staying <= toleratedLosses(len(current))
}

// ownersThatNeedHints returns the members for which this node must store hints before it shows a write to a reader.
func ownersThatNeedHints(v *cluster.View, name string, nVal int) []int {
	r, partition := v.Ring, v.Ring.Partition(name)
	if r.Also() == nil {
		return nil
	}

	current, next := ownersAround(r, partition, nVal)
	if !slices.Contains(next, v.Self) {
		return nil
	}

	escapesReads := replacesMostOwners(r, partition, nVal, "")
	escapesLocalReads := v.HasLocalWrites(name, nVal) && replacesMostOwners(r, partition, nVal, coverage.ZoneOf(r, v.Self))
	if !escapesReads && !escapesLocalReads {
		return nil
	}

	needsNoHint := func(m int) bool { return slices.Contains(next, m) || r.Members()[m].Dead }
	return slices.DeleteFunc(slices.Clone(current), needsNoHint)
}

// hint is a replica of this node, and the key of the hint in which it must be stored.
type hint struct {
	key    storage.Key
	object vclock.Object
}

// storeHints returns when all hints are durable.
func (s *Service) storeHints(hints []hint) (err error) {
	results := make(chan error, len(hints)) // The callbacks must not block.
	for _, h := range hints {
		s.cfg.Store.Merge(storage.Merge{Key: h.key, Object: h.object, Sync: true, Cold: true, Done: func(err error) { results <- err }})
	}

	for range hints {
		if result := <-results; result != nil {
			err = fmt.Errorf("store a hint for an owner that loses the key: %w", result)
		}
	}
	return err
}

// requestHints makes the next owners store hints for the events that a majority of the current owners may lack. It removes
// the event of a key for which too few owners have responded.
func (k *keyReader) requestHints(ctx context.Context, changes []*change) {
	v := k.s.cfg.View() // The reads may have used a newer ring than the reader's.
	if v.Ring.Also() == nil || k.bucket.Consistent {
		return
	}

	partitionOf := func(c *change) uint16 {
		return v.Ring.Partition(ring.Key{Type: k.scope.Type, Bucket: k.scope.Bucket, Key: c.key}.Name())
	}
	currentOwners := func(c *change) []int {
		current, _ := ownersAround(v.Ring, partitionOf(c), k.bucket.NVal)
		return coverage.InZone(v.Ring, current, k.zone)
	}
	nextOwners := func(c *change) []int {
		_, next := ownersAround(v.Ring, partitionOf(c), k.bucket.NVal)
		return coverage.InZone(v.Ring, next, k.zone)
	}

	needy := slices.DeleteFunc(slices.Clone(changes), func(c *change) bool {
		isShown := c.event != nil && c.version != 0
		return !isShown || !replacesMostOwners(v.Ring, partitionOf(c), k.bucket.NVal, k.zone)
	})
	isOnCurrentOwners := func(c *change) bool { return c.isAgreed }

	// The event then comes from the next owners, but some nodes may still read the current ones.
	if v.Ring.Stage() == ring.StageSwitching {
		replies, _ := k.askOwners(ctx, v, needy, currentOwners, func(c *change) uint64 { return c.version })
		differs := func(state replicaState) bool { return state.status != replicaIncluded }
		isOnCurrentOwners = func(c *change) bool { return len(slices.DeleteFunc(replies[c], differs)) > len(currentOwners(c))/2 }
	}
	needy = slices.DeleteFunc(needy, isOnCurrentOwners)

	// An owner stores hints whenever it has to send its replica, so the request names no version that was read.
	replies, failures := k.askOwners(ctx, v, needy, nextOwners, func(*change) uint64 { return 0 })
	for _, c := range needy {
		if len(replies[c]) < coverage.Of(nextOwners(c)).Required {
			c.outcome = outcome{err: failures[c]}
		}
	}
}
