package storage

import (
	"errors"
	"fmt"
	"math"

	"github.com/dgraph-io/badger/v4"
)

// The reap number lies among the records, so that every copy of the database says how old it is.
const reapNote = "reap"

// ReapNumber returns the highest number given to RaiseReapNumber in this database. It is 0 if the note is damaged.
func (s *Store) ReapNumber() uint64 { return s.reapNumber.Load() }

// RaiseReapNumber waits until all operations that were queued before are durable, also with Durability OS, and then the
// number. Its errors are those of a Merge.
func (s *Store) RaiseReapNumber(number uint64) error {
	done := make(chan error, 1)
	s.submit(&op{kind: opReapNumber, number: number, sync: true, size: opOverheadBytes, doneMerge: func(err error) { done <- err }})
	return <-done
}

// resetReapNumber is the value with which an operation asks for a reset. It is higher than any
// real number, so the reset takes precedence over other numbers in the same batch.
const resetReapNumber = math.MaxUint64

// ResetReapNumber durably sets the reap number to 0. It returns the errors of RaiseReapNumber.
func (s *Store) ResetReapNumber() error { return s.RaiseReapNumber(resetReapNumber) }

// applyReapNumber adds the number to the batch. A number that the store has already needs no space, so a caller
// can use such a number to wait for the queue even on a full disk.
func (s *Store) applyReapNumber(b *batch, o *op) {
	if o.number > s.ReapNumber() && (b.readOnly || b.bytes+o.size > b.valueRoom) {
		if o.err = s.admitLowOnSpace(b, classDrop, o.size); o.err != nil {
			return
		}
	}
	b.reapNumber = max(b.reapNumber, o.number)
}

func (s *Store) readReapNumber(txn *badger.Txn) error {
	number, _, err := readNote(txn, reapNote)
	if err != nil && !errors.Is(err, ErrCorrupt) {
		return fmt.Errorf("read the store's record of the last tombstone reaping: %w", err)
	}
	s.reapNumber.Store(number)
	return nil
}

// writeReapNumber runs on the batch writer's goroutine, after the batch was synced.
func (s *Store) writeReapNumber(w *writer, number uint64) error {
	if number <= s.ReapNumber() {
		return nil
	}
	if number == resetReapNumber {
		number = 0
	}
	if err := addNote(w, reapNote, number); err != nil {
		return err
	}
	if err := w.commit(); err != nil {
		return err
	}
	if err := s.syncAll(); err != nil {
		return err
	}
	s.reapNumber.Store(number)
	return nil
}
