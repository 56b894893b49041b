package engine

import (
	"errors"

	"github.com/dgraph-io/badger/v4/table"

	"cartwheel/storage/internal/sector"
)

// maxCopiedTables limits the tables that tableCopies remembers. At the limit it forgets them all,
// which can only cause second copies.
const maxCopiedTables = 4096

// tableCopies remembers the tables that this process has copied to the quarantine.
type tableCopies struct {
	turn     chan struct{} // held during a copy; guards isCopied
	isCopied map[uint64]bool
}

func newTableCopies() tableCopies {
	return tableCopies{turn: make(chan struct{}, 1), isCopied: map[uint64]bool{}}
}

// mayGiveUpBlock reports whether Badger may skip a block of a table after readErr. A compaction
// would erase that block, so the table must have a quarantined copy first.
func (e *Engine) mayGiveUpBlock(id uint64, readErr error) bool {
	if !errors.Is(readErr, sector.ErrBad) {
		return false
	}

	err := e.copyTableOnce(id)
	if err != nil {
		e.Log.Error("cannot give up a bad sector, because saving a quarantine copy of its table failed; the node will retry",
			"file", table.NewFilename(id, e.Dir), "err", err)
	}
	return err == nil
}

// QuarantineTable is called by the patched Badger before a compaction erases a block that cannot be
// decoded. The compaction continues after a failed copy, because a full disk needs its compactions.
func (b badgerEvents) QuarantineTable(id uint64) {
	if err := b.e.copyTableOnce(id); err != nil {
		b.e.Log.Error("could not save a quarantine copy of a corrupt table; a compaction drops its corrupt blocks",
			"file", table.NewFilename(id, b.e.Dir), "err", err)
	}
}

// copyTableOnce blocks until the readable bytes of a table are in the quarantine. It makes no copy,
// and fails, while the store is low on space.
func (e *Engine) copyTableOnce(id uint64) error {
	e.copies.turn <- struct{}{}
	defer func() { <-e.copies.turn }()

	if e.copies.isCopied[id] {
		return nil
	}
	if err := e.LowOnSpace(); err != nil {
		return err
	}
	if err := e.newSalvager().CopyToQuarantine(table.IDToFilename(id)); err != nil {
		return err
	}

	if len(e.copies.isCopied) >= maxCopiedTables {
		clear(e.copies.isCopied)
	}
	e.copies.isCopied[id] = true
	return nil
}
