package storage

import (
	"errors"
	"fmt"
	"hash/fnv"

	"github.com/dgraph-io/badger/v4"
)

// initMetadata checks and updates the store's metadata during Open. It rejects a database of
// another owner, and a repeated run id, which would assign the same dots again. It stores the owner
// and the run id, and loads the reap epoch and the count of obsolete bytes. This is the first
// write, so it also detects a disk that is not writable.
func (s *Store) initMetadata() error {
	txn := s.db.NewTransactionAt(s.lastCommitTS, false)
	defer txn.Discard()
	w := writer{s: s}
	defer w.discard()
	if err := s.registerOwner(txn, &w); err != nil {
		return err
	}
	if err := s.registerRun(txn, &w); err != nil {
		return err
	}
	if err := s.loadBlobState(txn); err != nil {
		return err
	}
	if err := s.loadDerived(txn, &w); err != nil {
		return err
	}
	if err := s.loadReapEpoch(txn); err != nil {
		return err
	}
	if err := s.loadAcceptor(txn, &w); err != nil {
		return err
	}
	if err := s.loadObsoleteBytes(txn, &w); err != nil {
		return err
	}
	if err := w.commit(); err != nil {
		return err
	}
	// Sync even with Durability OS. The node is about to record that this store exists, and will
	// refuse to start without it.
	return s.syncAll()
}

// registerOwner stores Config.Owner through w if the database has no readable owner yet. It returns
// ErrOwner if the database has a different owner, and ErrEmptied if MustExist is set and the
// database is new. registerOwner does nothing if Config.Owner is empty.
func (s *Store) registerOwner(txn *badger.Txn, w *writer) error {
	if s.cfg.Owner == "" {
		return nil
	}
	owner, known, err := readMetadata(txn, "owner")
	switch {
	case errors.Is(err, ErrCorrupt):
		// Only this entry is corrupt, so write it again.
	case err != nil:
		return fmt.Errorf("read the store's node uuid: %w", err)
	case known && owner == ownerHash(s.cfg.Owner):
		return nil
	case known:
		// This happens, for example, when the disks of two nodes were swapped. Each node would
		// respond "not found" for keys that it has acknowledged.
		return fmt.Errorf("%w; restore the store of node %s, or if it is lost, move %s out of the data directory",
			ErrOwner, s.cfg.Owner, s.cfg.Dir)
	case s.cfg.MustExist && !s.hasQuarantinedFiles() && !s.corruptBlocks.found.Load() && !hasLocalRecords(txn):
		// After corruption, the owner and the records could have been in the corrupt files. There
		// is no corruption here, so the database is new.
		return s.emptyStoreError()
	}
	return putMetadata(w, "owner", ownerHash(s.cfg.Owner))
}

// registerRun stores this incarnation's run id through w, after passing the previous id to
// Config.BeforeRun. It returns an error if both ids are equal.
func (s *Store) registerRun(txn *badger.Txn, w *writer) error {
	run, known, err := readMetadata(txn, "run")
	if known && run == s.cfg.Run {
		// A repeated run id would restart its counters, and assign the dots of old writes to new
		// writes.
		return fmt.Errorf("storage: run id %016x was already used in %s; every start needs a new run id",
			run, s.cfg.Dir)
	}
	// If the entry is corrupt, the previous run id is unknown. The new id is random, so it can be
	// assumed to differ.
	if err != nil && !errors.Is(err, ErrCorrupt) {
		return fmt.Errorf("read the previous run id: %w", err)
	}
	if s.previousRun = run; s.cfg.BeforeRun != nil {
		if err := s.cfg.BeforeRun(run); err != nil {
			return err
		}
	}
	return putMetadata(w, "run", s.cfg.Run)
}

// hasLocalRecords reports whether the database contains any local record. It also returns true if
// corruption prevents the check.
func hasLocalRecords(txn *badger.Txn) (found bool) {
	defer func() { // See recoverRead.
		if recover() != nil {
			found = true
		}
	}()
	it := txn.NewIterator(badger.IteratorOptions{Prefix: recordKeyspace.localPrefix()})
	defer it.Close()
	it.Rewind()
	return it.Valid()
}

// Run returns the run id of this incarnation of the store (see Config.Run).
func (s *Store) Run() uint64 { return s.cfg.Run }

// FormerRun returns the run id with which this database was previously opened. It is 0 for a new
// database, and if the stored id was corrupt.
func (s *Store) FormerRun() uint64 { return s.previousRun }

// emptyStoreError returns the error for a missing or empty store when Config.MustExist is set.
func (s *Store) emptyStoreError() error {
	return fmt.Errorf("%w: %s contains no data of node %s, although the node has stored data there before",
		ErrEmptied, s.cfg.Dir, s.cfg.Owner)
}

// ownerHash returns the hash of an owner's name. The database stores only this hash, which is
// enough to distinguish nodes.
func ownerHash(name string) uint64 {
	h := fnv.New64a()
	h.Write([]byte(name)) // This never fails.
	return h.Sum64()
}

// readMetadata reads the named integer from the metadata keyspace. known is false if the entry is
// missing or corrupt. Corruption is also returned as an error.
func readMetadata(txn *badger.Txn, name string) (n uint64, known bool, err error) {
	defer func() { // See recoverRead.
		if p := recover(); p != nil {
			n, known, err = 0, false, fmt.Errorf("%w: badger panicked: %v", ErrCorrupt, p)
		}
	}()
	key := metadataKeyspace.appendKey(nil, Key{Name: name})
	value, err := getCopy(txn, key)
	if errors.Is(err, badger.ErrKeyNotFound) {
		return 0, false, nil
	}
	if err != nil {
		return 0, false, err
	}
	n, err = decodeMetadata(key, value)
	return n, err == nil, err
}

// putMetadata adds a write of the named integer in the metadata keyspace to w's transaction.
func putMetadata(w *writer, name string, n uint64) error {
	key := metadataKeyspace.appendKey(nil, Key{Name: name})
	return w.add(entry{key: key, value: encodeMetadata(key, n)})
}
