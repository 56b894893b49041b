package storage

import (
	"errors"
	"fmt"
	"hash/fnv"

	"github.com/dgraph-io/badger/v4"
)

// register refuses a database of another owner, and the run of the former life, which would mint
// the same dots again. It stores owner and run. This is also the first write: a disk that takes no
// writes is found out now.
func (s *Store) register() error {
	txn := s.db.NewTransactionAt(s.last, false)
	defer txn.Discard()
	w := writer{s: s}
	defer w.discard()
	if err := s.registerOwner(txn, &w); err != nil {
		return err
	}
	if err := s.registerRun(txn, &w); err != nil {
		return err
	}
	if err := s.readReapNumber(txn); err != nil {
		return err
	}
	if err := s.registerStale(txn, &w); err != nil {
		return err
	}
	if err := w.commit(); err != nil {
		return err
	}
	// Also with Durability OS: the node is about to note that this store exists, and refuses to start without it.
	return s.syncAll()
}

// registerOwner adds the note of the owner, unless the database has it, and refuses another owner.
func (s *Store) registerOwner(txn *badger.Txn, w *writer) error {
	if s.cfg.Owner == "" {
		return nil
	}
	owner, known, err := readNote(txn, "owner")
	switch {
	case errors.Is(err, ErrCorrupt):
		// Only this note is damaged. It is written anew.
	case err != nil:
		return fmt.Errorf("read the store's node uuid: %w", err)
	case known && owner == ownerMark(s.cfg.Owner):
		return nil
	case known:
		// Example: the disks of two nodes were swapped. Each would answer "not found" for keys that
		// it has acknowledged.
		return fmt.Errorf("%w; restore the store of node %s, or if it is lost, move %s out of the data directory",
			ErrOwner, s.cfg.Owner, s.cfg.Dir)
	case s.cfg.MustExist && !s.salvaged() && !s.blocks.some.Load() && !holdsOwn(txn):
		// With damage the note and the records may have been in the damaged files. Here is none.
		return s.emptied()
	}
	return addNote(w, "owner", ownerMark(s.cfg.Owner))
}

// registerRun replaces the note of the run, and refuses the run of the former life.
func (s *Store) registerRun(txn *badger.Txn, w *writer) error {
	run, known, err := readNote(txn, "run")
	if known && run == s.cfg.Run {
		// The same run would count its dots from the beginning, and name new writes as old ones
		// were named.
		return fmt.Errorf("storage: run id %016x was already used in %s; every start needs a new run id",
			run, s.cfg.Dir)
	}
	// If the note is damaged, the former run is not known. The new one was drawn at random, so it
	// differs from any former run.
	if err != nil && !errors.Is(err, ErrCorrupt) {
		return fmt.Errorf("read the previous run id: %w", err)
	}
	if s.former = run; s.cfg.BeforeRun != nil {
		if err := s.cfg.BeforeRun(run); err != nil {
			return err
		}
	}
	return addNote(w, "run", s.cfg.Run)
}

// holdsOwn reports whether there is any own record.
func holdsOwn(txn *badger.Txn) (found bool) {
	defer func() { // see recoverRead
		if recover() != nil {
			found = true
		}
	}()
	it := txn.NewIterator(badger.IteratorOptions{Prefix: recordKeyspace.localPrefix()})
	defer it.Close()
	it.Rewind()
	return it.Valid()
}

// Run returns the run of this life of the store.
func (s *Store) Run() uint64 { return s.cfg.Run }

// FormerRun returns the run of the life before this one in this database. It is 0 in the first
// life, and if the stored run is damaged.
func (s *Store) FormerRun() uint64 { return s.former }

func (s *Store) emptied() error {
	return fmt.Errorf("%w: %s contains no data of node %s, although the node has stored data there before",
		ErrEmptied, s.cfg.Dir, s.cfg.Owner)
}

// ownerMark returns what the database keeps of its owner's name: a hash, which is enough to tell
// nodes apart.
func ownerMark(name string) uint64 {
	h := fnv.New64a()
	h.Write([]byte(name)) // never fails
	return h.Sum64()
}

// readNote reads a note of the store itself. known is false if there is none, or if it is damaged.
func readNote(txn *badger.Txn, name string) (n uint64, known bool, err error) {
	defer func() { // see recoverRead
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
	n, err = decodeNote(key, value)
	return n, err == nil, err
}

func addNote(w *writer, name string, n uint64) error {
	key := metadataKeyspace.appendKey(nil, Key{Name: name})
	return w.add(entry{key: key, value: newNote(key, n)})
}
