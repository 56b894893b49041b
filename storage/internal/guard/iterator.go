package guard

import (
	"bytes"
	"fmt"
	"math"
	"sort"

	"github.com/dgraph-io/badger/v4"
	"github.com/dgraph-io/badger/v4/y"
)

// Iterator is a Badger iterator that cannot pass a corrupt block. An unpatched Badger panics on some corrupt blocks, and
// silently skips entries at and after the others. Iterator repeats each move with checksums, and panics on all of them.
type Iterator struct {
	*badger.Iterator
	checker  *BlockChecker
	tables   *tableSet // the tables from which Badger has chosen; nil without a checker
	prefix   []byte
	at       uint64      // the timestamp of the read
	position []byte      // the key from which the next move starts
	cursors  []runCursor // one for each run
}

// NewIterator returns an iterator over the keys with prefix. Badger's prefetching stays off, because it decodes blocks on
// other goroutines, where a panic would crash the process. An error wraps ErrHalted or sector.ErrUnreadable.
func (c *BlockChecker) NewIterator(txn *badger.Txn, prefix []byte) (Iterator, error) {
	options := badger.IteratorOptions{Prefix: prefix}
	if c == nil {
		return Iterator{Iterator: txn.NewIterator(options), prefix: prefix}, nil
	}

	var it Iterator
	err := c.read(func(tables *tableSet) {
		if it.Iterator != nil {
			it.Close()
		}
		it = Iterator{Iterator: txn.NewIterator(options), checker: c, tables: tables, prefix: prefix, at: txn.ReadTs()}
		tables.users.Add(1)
	})
	if err != nil {
		it.Close()
		return Iterator{}, err
	}
	return it, nil
}

// Rewind moves to the first key.
func (it *Iterator) Rewind() { it.Seek(it.prefix) }

// Seek moves to the first key that is at least key, which must have the iterator's prefix.
func (it *Iterator) Seek(key []byte) {
	if it.checker != nil {
		it.startCursors(key)
		defer it.verifyMove() // This also reports the table if Badger panics.
	}
	it.Iterator.Seek(key)
}

// Next moves to the next key.
func (it *Iterator) Next() {
	if it.checker != nil {
		defer it.verifyMove()
	}
	it.Iterator.Next()
}

// Close releases the tables.
func (it *Iterator) Close() {
	if it.tables != nil {
		it.closeCursors()
		_ = it.tables.release() // Unmapping fails only for an invalid address.
		it.tables = nil
	}
	it.Iterator.Close()
}

// startCursors prepares the verification of a seek to key.
func (it *Iterator) startCursors(key []byte) {
	it.closeCursors()
	it.position = append(it.position[:0], key...)

	start := y.KeyWithTs(key, it.at)
	for _, run := range it.tables.runs {
		run = tablesWithPrefix(run, it.prefix)
		it.cursors = append(it.cursors, runCursor{tables: run[findTable(run, start):], start: start})
	}
}

// tablesWithPrefix returns the tables of a run that can have keys with prefix. Badger's iterator keeps only
// those tables from being truncated.
func tablesWithPrefix(run []*mappedTable, prefix []byte) []*mappedTable {
	run = run[findTable(run, y.KeyWithTs(prefix, math.MaxUint64)):]
	end := sort.Search(len(run), func(i int) bool {
		first := y.ParseKey(run[i].info.Left)
		return bytes.Compare(first, prefix) > 0 && !bytes.HasPrefix(first, prefix)
	})
	return run[:end]
}

func (it *Iterator) closeCursors() {
	for i := range it.cursors {
		it.cursors[i].close()
	}
	it.cursors = it.cursors[:0]
}

// verifyMove verifies the blocks from it.position to the current key, or to the end of the prefix if there is no such key.
func (it *Iterator) verifyMove() {
	isAtEnd := !it.Valid()
	if !isAtEnd {
		it.position = append(it.position[:0], it.Item().Key()...)
	}
	isPassed := func(tableKey []byte) bool {
		key := y.ParseKey(tableKey)
		return bytes.Compare(key, it.position) <= 0 || isAtEnd && bytes.HasPrefix(key, it.prefix)
	}
	for i := range it.cursors {
		cursor := &it.cursors[i]
		if !succeedsOnRetry(func() bool { return cursor.advance(isPassed) }, cursor.close) {
			corrupt := cursor.table.info
			it.checker.corrupt(corrupt)
			panic(fmt.Sprintf("table %d is corrupt; restart the node to replace the table", corrupt.ID))
		}
	}
}
