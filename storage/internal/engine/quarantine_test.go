package engine

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/dgraph-io/badger/v4/table"

	"cartwheel/storage/internal/salvage"
	"cartwheel/storage/internal/sector"
)

// A compaction erases a block that has been given up, although a fault of the whole disk may end.
func TestBlockIsGivenUpOnlyInABadSectorAndAfterACopy(t *testing.T) {
	const id = 1
	e := newUnopened()
	e.Dir = t.TempDir()
	e.LowOnSpace = func() error { return nil }

	if e.mayGiveUpBlock(id, sector.ErrBad) {
		t.Error("a block is given up although its table could not be copied")
	}

	if err := os.WriteFile(table.NewFilename(id, e.Dir), []byte("blocks"), 0o600); err != nil {
		t.Fatal(err)
	}
	if e.mayGiveUpBlock(id, sector.ErrUnreadable) {
		t.Error("a block is given up although its sector may be intact")
	}

	isGivenUp := e.mayGiveUpBlock(id, sector.ErrBad)
	copied, err := os.ReadFile(table.NewFilename(id, filepath.Join(e.Dir, salvage.QuarantineDir)))
	if !isGivenUp || string(copied) != "blocks" {
		t.Errorf("the block in a bad sector is given up: %t; the quarantine has %q: %v", isGivenUp, copied, err)
	}
}
