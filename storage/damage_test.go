package storage

import (
	"bytes"
	"errors"
	"os"
	"testing"
)

// flipInPlace flips bits of one byte of a file. A store that has mapped the file sees it.
func flipInPlace(t *testing.T, path string, at int, bits byte) {
	t.Helper()
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	var b [1]byte
	if _, err := f.ReadAt(b[:], int64(at)); err != nil {
		t.Fatal(err)
	}
	if _, err := f.WriteAt([]byte{b[0] ^ bits}, int64(at)); err != nil {
		t.Fatal(err)
	}
}

// findInFile returns where a text begins in a file.
func findInFile(t *testing.T, path, text string) int {
	t.Helper()
	data, err := os.ReadFile(path)
	at := bytes.Index(data, []byte(text))
	if at < 0 {
		t.Fatalf("%s lacks %q: %v", path, text, err)
	}
	return at
}

// One bit makes Badger look for a value in its value log. The record is corrupt, and can be repaired.
func TestFalseValuePointerDoesNotFence(t *testing.T) {
	cfg := small(t.TempDir())
	s := mustOpen(t, cfg)
	o := mustPut(t, s, key("victim"), blind("v"))
	mustClose(t, s)
	path := tablePath(cfg.Dir, tableIDs(t, cfg.Dir)[0])
	const timestamp, pointer = 8, 1 << 1
	flipInPlace(t, path, findInFile(t, path, "victim")+len("victim")+timestamp, pointer)
	s = mustOpen(t, cfg)
	if _, err := s.Get(key("victim")); !errors.Is(err, ErrCorrupt) {
		t.Fatal(err)
	}
	mustMerge(t, s, key("victim"), o)
	mustClose(t, s)
	if err := s.Fenced(); err != nil {
		t.Error(err)
	}
}
