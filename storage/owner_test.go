package storage

import (
	"errors"
	"os"
	"testing"

	"cartwheel/storage/internal/codec"
	"cartwheel/storage/storagetest"
)

// Open must reject a missing store or another node's store. Otherwise the node would respond "not
// found" for values that it has acknowledged.
func TestOpenChecksTheOwner(t *testing.T) {
	dir := t.TempDir()
	open := func(owner string, must bool) error {
		cfg := smallConfig(dir)
		cfg.Owner, cfg.MustExist = owner, must
		s, err := Open(cfg)
		if err == nil {
			mustClose(t, s)
		}
		return err
	}
	if err := open("a", true); !errors.Is(err, ErrEmptied) {
		t.Errorf("a database that should be there and is not: %v", err)
	}
	if err := open("a", false); err != nil {
		t.Fatal(err)
	}
	if err := open("a", true); err != nil {
		t.Errorf("the owner's second start: %v", err)
	}
	for _, must := range []bool{true, false} {
		if err := open("b", must); !errors.Is(err, ErrOwner) {
			t.Errorf("another owner, MustExist %v: %v", must, err)
		}
	}
	if err := os.RemoveAll(dir); err != nil {
		t.Fatal(err)
	}
	if err := open("a", true); !errors.Is(err, ErrEmptied) {
		t.Errorf("a database that was removed: %v", err)
	}
	if _, err := os.Stat(dir); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("something was made where a disk may have to be mounted: %v", err)
	}
}

// A corrupt block may have contained the owner entry. The other records still exist, so the store
// must open.
func TestStoreWithLostOwnerEntryOpens(t *testing.T) {
	cfg := smallConfig(t.TempDir())
	cfg.Owner = "n1"
	s := mustOpen(t, cfg)
	mustPut(t, s, key("k"), blindWrite("v"))
	overwrite(t, s, codec.MetadataKey("owner"), nil)
	mustClose(t, s)
	cfg.MustExist = true
	if o := mustGet(t, mustOpen(t, cfg), key("k")); o.Missing() {
		t.Error("the record is gone")
	}
}

// As soon as Open returns, the node durably records that it has a store. If a power failure then
// lost the owner entry, the store would look like an unmounted disk.
func TestOwnerIsSyncedUnderOS(t *testing.T) {
	cfg := smallConfig(t.TempDir())
	cfg.Owner, cfg.Durability = "a", OS
	s, err := Open(cfg)
	if err != nil {
		t.Fatal(err)
	}
	defer mustClose(t, s)
	unsynced, err := storagetest.Unsynced(cfg.Dir)
	if errors.Is(err, errors.ErrUnsupported) {
		t.Skip(err)
	}
	if err != nil || unsynced > 0 {
		t.Errorf("%d bytes are not synced, %v", unsynced, err)
	}
}
