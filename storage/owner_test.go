package storage

import (
	"errors"
	"os"
	"testing"

	"cartwheel/storage/storagetest"
)

// A store that is not the one its node left must not open without an error: the node would answer
// "not found" for values that it has acknowledged.
func TestOpenKnowsItsOwner(t *testing.T) {
	dir := t.TempDir()
	open := func(owner string, must bool) error {
		cfg := small(dir)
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

// A damaged block may have had the note of the owner. The other records are still there, so the
// store must open.
func TestLostOwnerIsNoEmptyStore(t *testing.T) {
	cfg := small(t.TempDir())
	cfg.Owner = "n1"
	s := mustOpen(t, cfg)
	mustPut(t, s, key("k"), blind("v"))
	overwrite(t, s, metadataKeyspace.appendKey(nil, Key{Name: "owner"}), nil)
	mustClose(t, s)
	cfg.MustExist = true
	if o := mustGet(t, mustOpen(t, cfg), key("k")); o.Missing() {
		t.Error("the record is gone")
	}
}

// The node notes durably that it has a store as soon as Open returns. Without its owner after a power cut, the store would
// look like a disk that is not mounted.
func TestOwnerIsSyncedUnderOS(t *testing.T) {
	cfg := small(t.TempDir())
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
