package storage

import (
	"errors"
	"fmt"
	"math"

	"github.com/dgraph-io/badger/v4"
)

// reapEpochKey names the metadata entry of the reap epoch. The epoch is stored in the database
// itself, so that any copy of the database shows which tombstone reapings it predates.
const reapEpochKey = "reap"

// ReapNumber returns the reap epoch, which is the highest number that RaiseReapNumber has stored in
// this database. It is 0 if the stored value was corrupt.
func (s *Store) ReapNumber() uint64 { return s.reapEpoch.Load() }

// RaiseReapNumber raises the stored reap epoch to number. It first waits until all previously
// queued operations are on disk, and then until the epoch is on disk, even with Durability OS. Its
// errors are those of a Merge.
func (s *Store) RaiseReapNumber(number uint64) error {
	done := make(chan error, 1)
	s.submit(&op{kind: opReapEpoch, reapEpoch: number, sync: true, size: opOverheadBytes, doneMerge: func(err error) { done <- err }})
	return <-done
}

// resetReapEpoch is the value with which an operation requests a reset. It is higher than any real
// epoch, so the reset takes precedence over other epochs in the same batch.
const resetReapEpoch = math.MaxUint64

// ResetReapNumber durably sets the reap epoch to 0. It returns the errors of RaiseReapNumber.
func (s *Store) ResetReapNumber() error { return s.RaiseReapNumber(resetReapEpoch) }

// applyReapEpoch raises the reap epoch that the batch will store to o.reapEpoch. If that epoch is
// higher than the store's and the disk has no space, it sets o.err instead. An epoch that the store
// has already reached needs no space, so a caller can use such an epoch to wait for the queue even
// on a full disk.
func (s *Store) applyReapEpoch(b *batch, o *op) {
	if o.reapEpoch > s.ReapNumber() && (b.readOnly || b.bytes+o.size > b.valueBudget) {
		if o.err = s.admitLowOnSpace(b, classDrop, o.size); o.err != nil {
			return
		}
	}
	b.reapEpoch = max(b.reapEpoch, o.reapEpoch)
}

// loadReapEpoch reads the stored reap epoch into s.reapEpoch. A missing or corrupt entry counts as
// 0.
func (s *Store) loadReapEpoch(txn *badger.Txn) error {
	number, _, err := readMetadata(txn, reapEpochKey)
	if err != nil && !errors.Is(err, ErrCorrupt) {
		return fmt.Errorf("read the store's record of the last tombstone reaping: %w", err)
	}
	s.reapEpoch.Store(number)
	return nil
}

// writeReapEpoch commits and syncs number as the reap epoch if it is higher than the current epoch,
// or stores 0 for resetReapEpoch. The batch writer calls it after syncing the batch's records.
func (s *Store) writeReapEpoch(w *writer, number uint64) error {
	if number <= s.ReapNumber() {
		return nil
	}
	if number == resetReapEpoch {
		number = 0
	}
	if err := putMetadata(w, reapEpochKey, number); err != nil {
		return err
	}
	if err := w.commit(); err != nil {
		return err
	}
	if err := s.syncAll(); err != nil {
		return err
	}
	s.reapEpoch.Store(number)
	return nil
}
