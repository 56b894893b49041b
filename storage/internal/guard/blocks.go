package guard

import (
	"bytes"
	"errors"
	"fmt"
	"runtime/debug"

	"github.com/dgraph-io/badger/v4"
	"github.com/dgraph-io/badger/v4/y"

	"cartwheel/storage/internal/codec"
)

// deleteMarkerBit is set in the metadata of a delete marker.
const deleteMarkerBit = 1

// Get is like txn.Get, but returns badger.ErrKeyNotFound only if the verified tables agree. It calls
// Corrupt for each corrupt table that could hold the key, and panics if the disk cannot read a block.
func (c *BlockChecker) Get(txn *badger.Txn, key []byte) (item *badger.Item, err error) {
	if c == nil {
		return txn.Get(key)
	}

	var found finding
	readErr := c.read(func(tables *tableSet) {
		item, err = txn.Get(key)
		found = c.search(tables, key, txn.ReadTs())
	})

	isMissing := errors.Is(err, badger.ErrKeyNotFound)
	switch {
	case readErr != nil:
		return nil, readErr
	case found.hasCorruptTable && isMissing:
		return nil, fmt.Errorf("%w: a corrupt table may hold the key", codec.ErrCorrupt)
	case found.hasCorruptTable:
		return item, err
	case isMissing && found.isValue, err == nil && item.Version() < found.version:
		// A corrupt bloom filter has hidden the entry, unless a memtable has its delete marker.
		return c.getWithoutFilters(txn, key)
	}
	return item, err
}

// finding is what the tables say about a key.
type finding struct {
	version         uint64 // of the newest entry in the intact tables, or 0
	isValue         bool   // whether that entry exists, and is no delete marker
	hasCorruptTable bool
}

// search verifies the blocks that could hold key at the timestamp. That includes older tables,
// because an entry with a corrupt timestamp can win a lookup.
func (c *BlockChecker) search(tables *tableSet, key []byte, at uint64) (found finding) {
	start := y.KeyWithTs(key, at)
	hash := y.Hash(key)

	for _, run := range tables.runs {
		i := findTable(run, start)
		if i == len(run) || run[i].sums.rulesOut(hash) {
			continue
		}

		cursor := tableCursor{table: run[i]}
		seek := func() bool {
			isIntact := cursor.seek(start)
			if isIntact {
				found.add(key, cursor.entries.Key(), cursor.entries.Value())
			}
			return isIntact
		}
		if !succeedsOnRetry(seek, cursor.close) {
			found.hasCorruptTable = true
			c.corrupt(run[i].info)
		}
		cursor.close()
	}
	return found
}

// add considers an entry of a table, which may belong to a later key.
func (f *finding) add(key, entryKey []byte, value y.ValueStruct) {
	version := y.ParseTs(entryKey)
	if bytes.Equal(y.ParseKey(entryKey), key) && version > f.version {
		f.version = version
		f.isValue = value.Meta&deleteMarkerBit == 0
	}
}

// getWithoutFilters is like Get, but searches every table, because iterators use no bloom filters.
func (c *BlockChecker) getWithoutFilters(txn *badger.Txn, key []byte) (*badger.Item, error) {
	it, err := c.NewIterator(txn, key)
	if err != nil {
		return nil, err
	}
	defer it.Close()

	it.Rewind()
	if !it.Valid() || !bytes.Equal(it.Item().Key(), key) {
		return nil, badger.ErrKeyNotFound
	}
	return it.Item(), nil // The item has its own copies of the key and the value.
}

// succeedsOnRetry is like succeeds, but calls reset after a failure, and reads once more. Badger
// replaces the fault in an entry with a text. The second read verifies the block's checksum again,
// where the same fault keeps its type.
func succeedsOnRetry(read func() bool, reset func()) bool {
	if succeeds(read) {
		return true
	}

	reset()
	return succeeds(read)
}

// succeeds returns the result of read, or false if read panics. The panic of an unreadable page
// continues, because that page may be intact.
func succeeds(read func() bool) (ok bool) {
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	defer func() {
		if fault, isFault := recover().(interface{ Addr() uintptr }); isFault {
			panic(fault)
		}
	}()
	return read()
}
