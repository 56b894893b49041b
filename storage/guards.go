package storage

import (
	"errors"
	"fmt"

	"github.com/dgraph-io/badger/v4"
	"github.com/dgraph-io/badger/v4/table"

	"cartwheel/storage/internal/guard"
	"cartwheel/storage/internal/salvage"
)

// anchorKey is the key that every commit writes (see guard.Anchor).
var anchorKey = []byte(guard.Anchor)

// newAudit returns the audit for a database that is about to be opened, or nil if Badger is patched.
func (s *Store) newAudit() *guard.Audit {
	if Patched() {
		return nil
	}
	v := s.newSalvager()
	cfg := guard.Config{
		SaveCheckpoint:  v.SaveCheckpoint,
		ClearCheckpoint: v.ClearCheckpoint,
		VerifyTable:     func(id uint64) error { return salvage.VerifyBlocks(table.NewFilename(id, s.cfg.Dir)) },
		Halted:          s.reportFailure,
		Lost:            func() { s.reportStoreCorrupt("") },
		Compacted:       s.refreshBlockChecker,
	}
	return guard.NewAudit(cfg)
}

// startBlockChecker makes lookups verify their table blocks, unless Badger is patched and does that itself.
func (s *Store) startBlockChecker() {
	if !Patched() {
		s.blocks.Store(&guard.BlockChecker{DB: s.db, Audit: s.audit, Dir: s.cfg.Dir, Corrupt: s.reportCorruptTable})
		s.refreshBlockChecker()
	}
}

func (s *Store) refreshBlockChecker() {
	if err := s.blocks.Load().Refresh(); err != nil {
		s.log.Warn("could not open a table file to verify reads from it; the node will retry", "err", err)
	}
}

var errCorruptTable = errors.New("restart the node to replace the table")

// reportCorruptTable reports that all records of t may be lost, because the scans of an unpatched Badger stop reading a
// table at a corrupt block.
func (s *Store) reportCorruptTable(t badger.TableInfo) {
	const unknownBlock = -1
	s.reportCorruptBlock(blockID{t.ID, unknownBlock}, t.Left, t.Right, errCorruptTable)
}

// lookUp is like txn.Get, but does not let an unpatched Badger miss an entry silently. An error is badger.ErrKeyNotFound,
// or wraps guard.ErrHalted or ErrCorrupt.
func (s *Store) lookUp(txn *badger.Txn, key []byte) (item *badger.Item, err error) {
	defer func() { // See recoverRead.
		if p := recover(); p != nil {
			item, err = nil, fmt.Errorf("%w: badger panicked: %v", ErrCorrupt, p)
		}
		if halted := s.audit.ConfirmRead(); halted != nil {
			item, err = nil, halted
		}
	}()
	item, err = txn.Get(key)
	switch {
	case err == nil:
		s.blocks.Load().Check(key, item.Version())
	case errors.Is(err, badger.ErrKeyNotFound):
		s.blocks.Load().Check(key, 0)
	default:
		err = fmt.Errorf("%w: %w", ErrCorrupt, err)
	}
	return item, err
}

// newIterator returns an iterator over the keys with prefix. Its error wraps guard.ErrHalted. The caller must recover
// from the iterator's panics, which mean corruption.
func (s *Store) newIterator(txn *badger.Txn, prefix []byte) (*guard.Iterator, error) {
	if err := s.audit.ConfirmRead(); err != nil { // A halted Badger may panic, which would count as corruption.
		return nil, err
	}
	it := s.blocks.Load().NewIterator(txn, prefix)
	if err := s.audit.ConfirmRead(); err != nil {
		it.Close()
		return nil, err
	}
	return it, nil
}

// isUnavailable reports whether a read has failed although its record may be intact. Such an error fails the store, because
// treating the record as corrupt would let a write replace it.
func isUnavailable(err error) bool {
	return errors.Is(err, errBlobInaccessible) || errors.Is(err, guard.ErrHalted)
}

// allowDiscard lets compactions drop the versions that no reader at or after the timestamp oldest can see.
func (s *Store) allowDiscard(oldest uint64) {
	if s.audit.MayDiscard() {
		s.db.SetDiscardTs(oldest)
	}
}
