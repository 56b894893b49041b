package storage

import (
	"bytes"
	"context"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"

	"github.com/dgraph-io/badger/v4"
)

// compactionSpace tracks the disk space of the running compactions. Only the patched Badger reports
// them.
type compactionSpace struct {
	admitMu  sync.Mutex   // held during admission, so that two compactions do not count on the same space
	reserved atomic.Int64 // bytes that the compactions may still write
	written  atomic.Int64 // bytes that the compactions have written, minus those that they have deleted
	vetoed   atomic.Bool  // whether a compaction was rejected for lack of space since this flag was cleared
}

// startCompaction admits a compaction if the disk has room for a copy of its input bytes, and
// reserves that space. Badger calls grew with the size of each new table, possibly from several
// goroutines, and then with the negative size of each table that it is about to delete. Finally it calls
// done, which releases the space. If ok is false, the compaction is vetoed, and Badger offers it again
// 20 times a second. If the free space cannot be measured, the store fails.
func (s *Store) startCompaction(input int64) (grew func(int64), done func(), ok bool) {
	c := &s.compactions
	c.admitMu.Lock()
	defer c.admitMu.Unlock()
	d, err := s.measureDisk()
	if err != nil {
		s.reportFailure(err)
		return nil, nil, false
	}
	if input > d.spareBytes() {
		c.vetoed.Store(true)
		return nil, nil, false
	}
	c.reserved.Add(input)
	var growth, output atomic.Int64
	grew = func(n int64) {
		growth.Add(n)
		c.written.Add(n)
		if n > 0 {
			output.Add(n)
			c.reserved.Add(-n)
		}
	}
	done = func() {
		c.written.Add(-growth.Load())
		c.reserved.Add(output.Load() - input)
	}
	return grew, done, true
}

// isDiskFullError reports whether badgerErr only means that another program has filled the disk
// while Badger was writing a table. Badger has then deleted the incomplete table and will retry, so
// the store need not fail. If the file system reports enough free space and still refuses to write,
// its figure is unreliable, and the error counts as a failure.
func (s *Store) isDiskFullError(badgerErr error) bool {
	// Badger flattens wrapped errors into text, so errors.Is does not work.
	if !strings.Contains(badgerErr.Error(), syscall.ENOSPC.Error()) {
		return false
	}
	d, err := s.measureDisk()
	return err == nil && d.free < d.reserve()
}

// maxOverlap is how many tables of the next level a table may overlap before splitWideTables splits
// it. Badger's compactions start a new table at an overlap of ten.
const maxOverlap = 12

// splitWideTables rewrites the tables that span too much of the level below. Scattered deletes make such tables:
// compacting a single one may rewrite the whole next level, for which a full disk has no room. Rewriting a table
// in place needs room only for that table, and Badger cuts the output into narrow tables.
func (s *Store) splitWideTables(db patchedDB) {
	for _, t := range wideTables(s.db.Tables()) {
		// If the table is busy or does not fit either, the next vetoed compaction triggers another
		// attempt.
		s.runCompaction(context.Background(), db, t.Level, t.ID)
	}
}

// wideTables returns the tables below level 0 that overlap more than maxOverlap tables of the next level.
func wideTables(tables []badger.TableInfo) (wide []badger.TableInfo) {
	levels := map[int][]badger.TableInfo{}
	for _, t := range tables {
		levels[t.Level] = append(levels[t.Level], t)
	}
	// Ignore the 8-byte timestamp at the end of each key.
	compare := func(a, b []byte) int { return bytes.Compare(a[:len(a)-8], b[:len(b)-8]) }
	for _, level := range levels {
		slices.SortFunc(level, func(a, b badger.TableInfo) int { return compare(a.Left, b.Left) })
	}
	for _, t := range tables {
		below := levels[t.Level+1]
		first, _ := slices.BinarySearchFunc(below, t.Left, func(b badger.TableInfo, key []byte) int { return compare(b.Right, key) })
		if last := first + maxOverlap; t.Level > 0 && last < len(below) && compare(below[last].Left, t.Right) <= 0 {
			wide = append(wide, t)
		}
	}
	return wide
}
