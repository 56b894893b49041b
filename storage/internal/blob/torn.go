package blob

import (
	"errors"

	"cartwheel/storage/internal/codec"
	"cartwheel/storage/internal/engine"
)

// A crash can tear the file that is being written. Such a file looks like a corrupt one, and the key
// in a corrupt file cannot be trusted. The sweep therefore deletes a damaged file only after it has
// read all references in the database, and has found none to that file.
const (
	// maxDamagedFiles limits the damaged files of one sweep. Further files wait for the next start.
	maxDamagedFiles = 64 << 10
	// The search for references pauses for sweepPause after every searchStepBytes.
	searchStepBytes = 4 << 20
)

// retireTorn retires the damaged files to which nothing refers, and returns their number. It keeps
// all files if corruption in the database may hide a reference. It modifies damaged.
func (b *Files) retireTorn(damaged map[ID]bool) (int, error) {
	// No new record refers to the file of an earlier process. A reference can only move from a record
	// into quarantine, so this order finds it even if it moves between two snapshots.
	for _, keyspace := range []*codec.Keyspace{codec.RecordKeyspace, codec.QuarantineKeyspace} {
		err := b.excludeReferenced(keyspace, damaged)
		if errors.Is(err, codec.ErrCorrupt) || b.FoundCorruptBlock.Load() {
			return 0, nil
		}
		if err != nil || len(damaged) == 0 {
			return 0, err
		}
	}

	at, err := b.DB.Snapshots.Acquire()
	if err != nil {
		return 0, err
	}
	defer b.DB.Snapshots.Release(at)

	for id := range damaged {
		b.Retire(id, at)
	}
	return len(damaged), nil
}

// excludeReferenced removes the ids from files to which an entry of the keyspace refers. It uses
// short snapshots, because a snapshot delays the deletion of other files.
func (b *Files) excludeReferenced(keyspace *codec.Keyspace, files map[ID]bool) error {
	var next []byte
	for len(files) > 0 {
		err := b.DB.View(func(txn engine.Snapshot) (err error) {
			next, err = excludeInStep(txn, keyspace, next, files)
			return err
		})
		if err != nil || next == nil {
			return err
		}

		if !b.DB.Sleep(sweepPause) {
			return engine.ErrClosed
		}
	}
	return nil
}

// excludeInStep is one step of excludeReferenced. It returns the start of the next step, or nil.
func excludeInStep(txn engine.Snapshot, keyspace *codec.Keyspace, from []byte, files map[ID]bool) (next []byte, err error) {
	prefix := keyspace.LocalPrefix()
	bytes := 0
	iterateErr := txn.Iterate(prefix, from, func(key, value []byte) bool {
		if bytes >= searchStepBytes {
			next = append([]byte{}, key[len(prefix):]...)
			return false
		}
		bytes += len(key) + len(value)

		// A quarantined value is still sealed under the record's key.
		recordKey := append(codec.RecordKeyspace.LocalPrefix(), key[len(prefix):]...)
		var ref Ref
		ref, err = RefIn(recordKey, value)
		delete(files, ref.ID)
		return err == nil
	})
	return next, errors.Join(iterateErr, err)
}
