package storage

import (
	"bytes"
	"errors"
	"os"
	"strings"
	"sync/atomic"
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

// A block is reported again when its damage grows. The first repair has left its sound records there.
func TestWorseBlockIsToldAgain(t *testing.T) {
	cfg := small(t.TempDir())
	s := mustOpen(t, cfg)
	const writes = 100
	for i := range writes {
		mustPut(t, s, scattered(i), blind(strings.Repeat("v", 100)))
	}
	mustClose(t, s)
	var told atomic.Int64
	cfg.Reverted = func([]uint16, bool) { told.Add(1) }
	s = mustOpen(t, cfg)
	path := tablePath(cfg.Dir, tableIDs(t, cfg.Dir)[0])
	flipInPlace(t, path, findInFile(t, path, "vvvv"), 1)
	if n := missing(s, writes); n != 0 || told.Load() != 1 {
		t.Fatalf("%d records are gone; told %d times", n, told.Load())
	}
	flipInPlace(t, path, 3, 0x80) // the length of the first key
	s.cache.clear()
	if n := missing(s, writes); n == 0 || told.Load() != 2 {
		t.Errorf("%d records are gone; told %d times", n, told.Load())
	}
}
