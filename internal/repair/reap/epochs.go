package reap

import (
	"encoding/json"
	"errors"
	"maps"
	"sync"
	"sync/atomic"

	"cartwheel/internal/base/concurrent"
)

// ErrStale is the reason why a node with a stale store passes on no objects.
var ErrStale = errors.New("this node has a stale data directory that may contain values that the cluster has since deleted, and serves " +
	"no records until it has compared its data with the other replicas")

// epochMap maps each partition to the epoch of the last round that reaped it. Epochs increase from
// round to round. An epoch is also a time in Unix milliseconds: no value that was written after
// that time has been reaped yet.
type epochMap map[uint16]uint64

func (n epochMap) maxEpoch() (epoch uint64) {
	for _, each := range n {
		epoch = max(epoch, each)
	}
	return epoch
}

// epochState is the persisted state of Epochs.
type epochState struct {
	Reaped epochMap `json:"reaped"`
	// Buckets is like Reaped for each [bucketSlot]. AnyBucket is the epoch of the last round whose buckets are unknown.
	Buckets   epochMap `json:"buckets,omitempty"`
	AnyBucket uint64   `json:"any_bucket,omitempty"`
	// Adopted is true if the node got its epochs from other members, and may still lack records
	// that those members have.
	Adopted bool `json:"adopted,omitempty"`
	// Corruptions counts the events since the last revalidation that may have exposed older
	// versions of records. They may affect the hints, and the partitions in CorruptPartitions.
	Corruptions       int             `json:"damage,omitempty"`
	CorruptPartitions map[uint16]bool `json:"damaged,omitempty"`
	// Rewound is nonzero while the epochs have to be fetched again: see [Epochs.Rewind]. It is the
	// version of the ring whose members have the correct epochs.
	Rewound uint64 `json:"rewound,omitempty"`
	// Unaccounted is an epoch that the store has promised but that Reaped does not mention. Either
	// the round failed, or this state was lost. Any partition may have been reaped in that round.
	Unaccounted uint64 `json:"unaccounted,omitempty"`

	lastReaped uint64 // the highest epoch in Reaped, which a range read needs for each partition
}

// Epochs keeps the reap epochs in a file outside the store, and decides whether the store is stale
// by comparing them with the store's own epoch. It is safe for concurrent use.
type Epochs struct {
	save   func([]byte) error
	stale  atomic.Bool
	latest atomic.Uint64 // the highest epoch that this node or any peer has
	wake   chan struct{} // holds a token when revalidation may be needed

	saveMu     sync.Mutex // held from a change until it is on disk; locked before mu
	mu         sync.Mutex
	state      epochState // immutable: a change replaces the maps
	storeEpoch uint64     // the epoch that is recorded in the store
}

// NewEpochs returns an Epochs with the saved state in document. A missing or corrupt document
// counts as empty, because the other members have the epochs too. save must write a document
// durably.
func NewEpochs(document []byte, save func([]byte) error) *Epochs {
	ep := &Epochs{save: save, wake: make(chan struct{}, 1)}
	if json.Unmarshal(document, &ep.state) != nil {
		ep.state = epochState{}
	}
	ep.state.lastReaped = ep.state.Reaped.maxEpoch()
	if len(ep.state.Buckets) == 0 {
		ep.state.AnyBucket = ep.state.lastReaped
	}
	ep.updateStaleLocked()
	return ep
}

// CheckStore returns ErrStale while the store may contain values that were deleted and reaped. It
// costs one atomic load.
func (ep *Epochs) CheckStore() error {
	if ep.stale.Load() {
		return ErrStale
	}
	return nil
}

// CheckPartition is like CheckStore for the records of one partition. Corruption in hints or in
// other partitions does not affect them.
func (ep *Epochs) CheckPartition(partition uint16) error {
	if ep.CheckStore() == nil {
		return nil
	}
	if state, storeEpoch := ep.snapshot(); ep.Latest() > storeEpoch || state.CorruptPartitions[partition] || state.Rewound > 0 {
		return ErrStale
	}
	return nil
}

// Latest returns the highest reap epoch that this node knows of.
func (ep *Epochs) Latest() uint64 { return ep.latest.Load() }

// Announced returns the epoch to send to other members. That is Latest, or 0 while this node's
// epochs are invalid.
func (ep *Epochs) Announced() uint64 {
	ep.mu.Lock()
	defer ep.mu.Unlock()
	if ep.state.Rewound > 0 {
		return 0
	}
	return ep.Latest()
}

// ForPartition returns the reap epoch of a partition. The epoch rises on all members before any
// record of the partition is dropped.
func (ep *Epochs) ForPartition(partition uint16) uint64 {
	state, _ := ep.snapshot()
	if latest := ep.Latest(); latest > state.lastReaped {
		// It is not known yet which partitions the latest round has reaped.
		return max(latest, state.Unaccounted)
	}
	return max(state.Reaped[partition], state.Unaccounted)
}

// Observe records the epoch that another member has announced, and marks the store as stale if the
// store's own epoch is lower. It must be called before any request is sent to that member.
func (ep *Epochs) Observe(latest uint64) {
	if latest <= ep.Latest() {
		return
	}
	ep.mu.Lock()
	defer ep.mu.Unlock()
	// Set stale first. A concurrent caller that sees the new epoch returns early, and relies on
	// stale being set.
	if latest > ep.storeEpoch {
		ep.stale.Store(true)
	}
	ep.latest.Store(max(latest, ep.Latest()))
	ep.updateStaleLocked()
}

// InitFromStore records the epoch of a store that was just opened. If that epoch is higher than all
// saved ones, InitFromStore saves it as a round that may have reaped any partition. A missing or
// older file is then not taken as proof that nothing was reaped.
func (ep *Epochs) InitFromStore(epoch uint64) error {
	ep.RecordStoreEpoch(epoch)
	if state, _ := ep.snapshot(); epoch <= max(state.lastReaped, state.Unaccounted) {
		return nil
	}
	return ep.updateState(func(state *epochState) { state.Unaccounted = epoch })
}

// Rewind durably marks the store as stale and all epochs of this node as invalid. The caller has
// found that the data directory is an old copy, and has not yet installed the current ring.
//
// An old copy that was the only member of its ring may have reaped on its own. The epochs of those
// rounds can be the highest in the cluster, although the store has missed the cluster's real
// rounds.
func (ep *Epochs) Rewind(currentRing uint64) error {
	return ep.updateState(func(state *epochState) { state.Rewound = currentRing })
}

// replaceEpochs completes [Epochs.Rewind] by durably replacing all state with the epochs of the
// other members. The store's epoch must have been reset to 0.
func (ep *Epochs) replaceEpochs(fetched epochMap) error {
	return ep.updateState(func(state *epochState) {
		*state = epochState{Reaped: fetched, AnyBucket: fetched.maxEpoch()}
		ep.storeEpoch = 0
		ep.latest.Store(0)
	})
}

// RecordStoreEpoch records in memory that the store's epoch has been raised, after which the store
// may no longer be stale.
func (ep *Epochs) RecordStoreEpoch(epoch uint64) {
	ep.mu.Lock()
	defer ep.mu.Unlock()
	ep.storeEpoch = max(ep.storeEpoch, epoch)
	ep.updateStaleLocked()
}

// MarkReverted makes the store stale, by durably recording that the hints, and the records of the
// given partitions or of all partitions, may have reverted to older versions. It does nothing if
// the cluster has never reaped. If saving fails, the mark still holds until the process exits.
func (ep *Epochs) MarkReverted(partitions []uint16, all bool) error {
	if ep.Latest() == 0 {
		return nil // Nothing has ever been reaped, so no deleted value can reappear.
	}
	return ep.updateState(func(state *epochState) {
		state.Corruptions++
		for _, p := range partitions {
			state.CorruptPartitions[p] = true
		}
		if all {
			for p := range state.Reaped {
				state.CorruptPartitions[p] = true
			}
		}
	})
}

// snapshot returns the current state and the store's epoch. The caller must not modify the maps.
func (ep *Epochs) snapshot() (state epochState, storeEpoch uint64) {
	ep.mu.Lock()
	defer ep.mu.Unlock()
	return ep.state, ep.storeEpoch
}

// mergeEpochs durably raises the epoch of each partition to at least its value in n. It clears
// epochState.Unaccounted if n has reached that epoch.
func (ep *Epochs) mergeEpochs(n epochMap) error {
	return ep.updateState(func(state *epochState) {
		for p, epoch := range n {
			if epoch > state.Reaped[p] {
				state.noteBuckets(nil, epoch)
			}
			state.Reaped[p] = max(state.Reaped[p], epoch)
		}
		if n.maxEpoch() >= state.Unaccounted {
			state.Unaccounted = 0 // The other members know which partitions that round has reaped.
		}
	})
}

// updateState calls f with a copy of the state while holding mu. It then installs the result,
// recomputes whether the store is stale, and saves the result. The change takes effect in memory
// even if saving fails.
func (ep *Epochs) updateState(f func(*epochState)) error {
	ep.saveMu.Lock()
	defer ep.saveMu.Unlock()
	ep.mu.Lock()
	next := ep.state
	next.Reaped, next.Buckets, next.CorruptPartitions = epochMap{}, epochMap{}, map[uint16]bool{}
	maps.Copy(next.Buckets, ep.state.Buckets)
	maps.Copy(next.Reaped, ep.state.Reaped)
	maps.Copy(next.CorruptPartitions, ep.state.CorruptPartitions)
	f(&next)
	next.lastReaped = next.Reaped.maxEpoch()
	ep.state = next
	ep.updateStaleLocked()
	ep.mu.Unlock() // Unlock before saving, because requests need mu and the disk may hang.
	data, err := json.Marshal(next)
	if err != nil {
		return err
	}
	return ep.save(append(data, '\n'))
}

// updateStaleLocked recomputes whether the store is stale, and wakes the revalidation if necessary.
// Every member stores an epoch in the promise step before any member saves it in the note step. A
// store with a lower epoch is therefore from before that round.
func (ep *Epochs) updateStaleLocked() {
	latest := max(ep.Latest(), ep.state.lastReaped)
	stale := latest > ep.storeEpoch || ep.state.Corruptions > 0 || ep.state.Rewound > 0
	wasStale := ep.stale.Swap(stale)
	if stale && (!wasStale || latest > ep.state.lastReaped || ep.state.Rewound > 0) {
		concurrent.Wake(ep.wake)
	}
	ep.latest.Store(latest)
}
