package storage

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"testing"

	"cartwheel/storage/internal/blob"
)

// Each file that Badger visits during Open costs several allocations.
func TestBadgerDoesNotVisitBlobFiles(t *testing.T) {
	const files = 2000
	cfg := blobConfig(filepath.Join(t.TempDir(), "objects"))
	s := mustOpen(t, cfg)
	mustPut(t, s, key("k"), blindWrite(largeValue("")))
	mustClose(t, s)
	reopen := func() { mustClose(t, mustOpen(t, cfg)) }
	_, without := measureAllocs(reopen)
	for i := range files {
		if err := os.WriteFile(filepath.Join(cfg.Dir, blob.DirName, fmt.Sprint("other", i)), nil, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if _, with := measureAllocs(reopen); with > without+files {
		t.Errorf("opening the store took %d allocations with %d files, and %d without", with, files, without)
	}
}

func TestLinkToTheDatabase(t *testing.T) {
	for name, c := range map[string]struct {
		prepare func(link string) error
		remains bool
	}{
		"absent":               {func(string) error { return nil }, false},
		"left by a crash":      {func(link string) error { return os.Symlink("objects", link) }, false},
		"replaced by a copy":   {func(link string) error { return os.Mkdir(link, 0o700) }, true},
		"to another directory": {func(link string) error { return os.Symlink(t.TempDir(), link) }, true},
	} {
		t.Run(name, func(t *testing.T) {
			parent := t.TempDir()
			cfg, link := blobConfig(filepath.Join(parent, "objects")), filepath.Join(parent, ".objects")
			if err := c.prepare(link); err != nil {
				t.Fatal(err)
			}
			s := mustOpen(t, cfg)
			mustPut(t, s, key("k"), blindWrite("v"))
			mustClose(t, s)
			if _, err := os.Lstat(link); errors.Is(err, fs.ErrNotExist) == c.remains {
				t.Errorf("the link after Close: %v", err)
			}
			mustHaveValue(t, mustOpen(t, smallConfig(cfg.Dir)), key("k"), "v")
		})
	}
}

// If "objects" is a link to another disk, a copy of the data directory shares the database with the original, and the lock
// of the data directory does not stop a second node. That node must not repair the files of the running store.
func TestSecondOpenChangesNoFiles(t *testing.T) {
	database := t.TempDir()
	original, copied := filepath.Join(t.TempDir(), "objects"), filepath.Join(t.TempDir(), "objects")
	if err := errors.Join(os.Symlink(database, original), os.Symlink(database, copied)); err != nil {
		t.Fatal(err)
	}
	s := mustOpen(t, blobConfig(original))
	mustPut(t, s, key("k"), blindWrite(largeValue("")))
	before := fmt.Sprint(fs.Glob(os.DirFS(database), "*"))
	for _, dir := range []string{original, copied} {
		if second, err := Open(blobConfig(dir)); err == nil {
			second.Close()
			t.Fatalf("%s was opened twice", dir)
		}
	}
	if after := fmt.Sprint(fs.Glob(os.DirFS(database), "*")); after != before {
		t.Errorf("the files have changed from %s to %s", before, after)
	}
	mustClose(t, s)
	mustHaveValue(t, mustOpen(t, blobConfig(copied)), key("k"), largeValue(""))
}
