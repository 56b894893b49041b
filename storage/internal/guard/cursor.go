package guard

import (
	"bytes"

	"github.com/dgraph-io/badger/v4/table"
	"github.com/dgraph-io/badger/v4/y"
)

// tableCursor reads the entries of one table, and verifies the blocks and the index entries that it
// uses. After a move has returned false or has panicked, the table is corrupt.
type tableCursor struct {
	table     *mappedTable
	entries   *table.Iterator // nil before a seek
	nextBlock int             // the first block that starts after the current entry
}

// seek moves to the first entry at or after key. The table must have such an entry.
func (c *tableCursor) seek(key []byte) (isIntact bool) {
	if c.table.Table == nil {
		return false
	}
	if c.nextBlock, isIntact = c.table.sums.blockAfter(key); !isIntact {
		return false
	}

	c.entries = c.table.NewIterator(table.NOCACHE)
	c.entries.Seek(key)
	return c.verifyMove()
}

// next moves to the next entry. The table must have such an entry.
func (c *tableCursor) next() (isIntact bool) {
	c.entries.Next()
	return c.verifyMove()
}

// verifyMove verifies the index entry of the next block, which the move may have entered. A corrupt
// index entry can lead to a wrong block, whose own checksum is valid.
func (c *tableCursor) verifyMove() (isIntact bool) {
	if !c.entries.Valid() {
		return false
	}
	if c.nextBlock == len(c.table.sums.entrySums) {
		return true
	}

	first, isIntact := c.table.sums.firstKey(c.nextBlock)
	if isIntact && y.CompareKeys(c.entries.Key(), first) >= 0 {
		c.nextBlock++
	}
	return isIntact
}

func (c *tableCursor) close() {
	if c.entries != nil {
		_ = c.entries.Close() // Only the last reference to a table can cause an error, and the checker never releases its own.
		c.entries = nil
	}
}

// runCursor reads the entries of one run.
type runCursor struct {
	tableCursor
	tables []*mappedTable // the current table and those after it
	start  []byte
}

// advance moves to the first entry for which isPassed is false. It returns false if the current table is corrupt.
func (r *runCursor) advance(isPassed func(key []byte) bool) (isIntact bool) {
	for isIntact = true; isIntact && len(r.tables) > 0; {
		switch r.table = r.tables[0]; {
		case r.entries == nil && !isPassed(r.table.info.Left):
			return true
		case r.entries == nil:
			isIntact = r.seek(r.start)
		case !isPassed(r.entries.Key()):
			return true
		case bytes.Equal(r.entries.Key(), r.table.info.Right):
			r.close()
			r.tables = r.tables[1:]
		default:
			isIntact = r.next()
		}
	}
	return isIntact
}
