package storage

import (
	"slices"

	"cartwheel/vclock"
)

// This file has the rules of the free-space reserve as pure functions. space.go applies them, and
// docs/decisions/0007 explains them.
//
// Badger writes its logs through sparse memory-mapped files. On a full disk such a write does not
// return an error, but raises SIGBUS, which kills the process. Deleting also needs space, first for
// the tombstones and then for the compaction that removes the old values. The store therefore keeps
// a reserve, and divides it so that no class of operations can use up the space that a more urgent
// class needs:
//
//	free space is at least              the store accepts
//	the whole reserve                   all writes
//	halfway to the next line            tombstones that replace no value
//	compactionHeadroom + 2 tables       objects for recovering partitions
//	compactionHeadroom + 1 table        tombstones that replace a value, and deletions of derived entries
//	compactionHeadroom + half a table   drops and reap epochs
//
// Each line includes minimumSpace. A "table" is tableSpace, 15 MiB by default. The reserve exceeds
// compactionHeadroom by at least four tables.

// writeClass determines how much of the reserve an operation may use. Later classes may use more.
type writeClass uint8

const (
	classValue     writeClass = iota // adds a value
	classTombstone                   // neither adds nor removes a value, like a delete of an absent key
	classRecovery                    // a merge with Merge.Recovery set
	classDelete                      // removes a value and adds none
	classDrop                        // removes a record, or stores the reap epoch that permits this
)

// classifyWrite returns the writeClass of an operation that changes an object from before to after.
func classifyWrite(before, after vclock.Object) writeClass {
	switch {
	case hasValueNotIn(after, before):
		return classValue
	case hasValueNotIn(before, after):
		return classDelete
	}
	return classTombstone
}

// hasValueNotIn reports whether a has a sibling that is not a tombstone and is absent from b.
func hasValueNotIn(a, b vclock.Object) bool {
	for i := range a.Siblings {
		s := &a.Siblings[i]
		same := func(t vclock.Sibling) bool { return t.Dot == s.Dot && !t.Deleted }
		if !s.Deleted && !slices.ContainsFunc(b.Siblings, same) {
			return true
		}
	}
	return false
}

// txnSpace returns the disk space that one transaction can take in the log, for the given memtable
// size.
func txnSpace(memTable int64) int64 { return newLimits(memTable).txnBytes * 5 / 4 }

// tableSpace returns the disk space that one flushed memtable can take. Badger fills a memtable up
// to one transaction beyond its size, and the index and the bloom filter add up to about an eighth.
func tableSpace(memTable int64) int64 { return maxJitteredMemTableSize(memTable) * 5 / 4 }

// minimumSpace returns the disk space for one transaction and one flush. Flushing many memtables
// needs no more, because each flush deletes its log. Compactions never use this space.
func minimumSpace(memTable int64) int64 { return txnSpace(memTable) + tableSpace(memTable) }

// largestCompactions estimates the input of the largest compactions that can run at once in a large database:
//
//   - Level 0 is compacted into the base level. Level 0 stalls at level0Stall tables, and the base level
//     may hold as much again beyond its own size.
//   - Each compactor merges one table with the tables below that it overlaps. These are five on average,
//     and the estimate allows for 20. splitWideTables splits tables that overlap too many.
func largestCompactions(data, memTable int64) int64 {
	const overlap = 20
	lowest, baseLevel := tableBytes(memTable), levelBytes(memTable)
	for size := data; size > baseLevel; size /= levelMultiplier {
		// Each further level is ten times larger, and its tables are twice as large.
		lowest *= tableMultiplier
	}
	return 2*level0Stall*tableSpace(memTable) + baseLevel + compactors*(1+overlap)*lowest
}

// reserveFor returns the size of the whole reserve for a database with data bytes. The input and
// output of a compaction coexist for a while, and the output is no larger than the input. A small
// database therefore needs a reserve of its own size, plus 76 MiB with memtables of 8 MiB.
func reserveFor(data, memTable int64) int64 {
	data += (memTables + 2) * tableSpace(memTable)
	return minimumSpace(memTable) + min(data, largestCompactions(data, memTable))
}

// compactionHeadroom returns the minimum free space with which the store can still reclaim space,
// by running one compaction at a time.
func compactionHeadroom(data, memTable int64) int64 {
	intoBaseLevel := level0Stall*tableSpace(memTable) + levelBytes(memTable)
	return minimumSpace(memTable) + min(data, max(intoBaseLevel, largestCompactions(data, memTable)/compactors))
}

// minFreeFor returns the free space that must remain after an operation of the class.
func minFreeFor(class writeClass, data, memTable int64) int64 {
	table := tableSpace(memTable)
	switch class {
	case classTombstone:
		return (reserveFor(data, memTable) + minFreeFor(classRecovery, data, memTable)) / 2
	case classRecovery:
		return compactionHeadroom(data, memTable) + 2*table
	case classDelete:
		return compactionHeadroom(data, memTable) + table
	case classDrop:
		return compactionHeadroom(data, memTable) + table/2
	}
	return reserveFor(data, memTable)
}

// diskState is one measurement of the disk and the database, in bytes.
type diskState struct {
	free int64 // as the file system reports it
	data int64 // size of the tables and memtables
	// Running compactions have added compacted bytes to the disk so far, and may add up to reserved bytes more.
	compacted, reserved int64

	memTable int64 // Config.MemTableBytes
	minFree  int64 // Config.MinFreeBytes
}

// reserve returns the free space below which the store is in read-only mode.
func (d diskState) reserve() int64 { return max(reserveFor(d.data, d.memTable), d.minFree) }

// resumeAt returns the free space at which the store leaves read-only mode. It is higher than the
// reserve, so that the first few writes do not make the store read-only again.
func (d diskState) resumeAt() int64 { return d.reserve() + d.memTable }

// freeAfterCompactions returns a lower bound on the free space after the running compactions have
// deleted their input. Decisions use this figure, so that a compaction does not switch the store to
// read-only mode.
func (d diskState) freeAfterCompactions() int64 { return d.free + d.compacted }

// spareBytes returns the free space that is not needed for the log, a flush or the running
// compactions. It may be negative.
func (d diskState) spareBytes() int64 { return d.free - d.reserved - minimumSpace(d.memTable) }

// budgetFor returns how many bytes the operations of a class may still write. It is negative if the
// free space is below the limit of that class.
func (d diskState) budgetFor(class writeClass) int64 {
	limit := d.reserve()
	if class != classValue {
		limit = minFreeFor(class, d.data, d.memTable)
	}
	// Each byte counts twice: it takes free space, and it raises the limit, because it has to be compacted.
	return min((d.freeAfterCompactions()-limit)/2, d.spareBytes())
}

// lowOnSpace reports whether the store should be in read-only mode. was says whether it is in that
// mode now, in which case the higher threshold resumeAt applies.
func (d diskState) lowOnSpace(was bool) bool {
	if was {
		return d.freeAfterCompactions() < d.resumeAt()
	}
	return d.freeAfterCompactions() < d.reserve()
}

// backgroundBudget returns how many bytes background work may write without bringing on read-only mode. It leaves room
// for a flush, during which a memtable is on the disk twice.
func (d diskState) backgroundBudget() int64 {
	d.free -= tableSpace(d.memTable)
	return d.budgetFor(classValue)
}

// buildBudget returns how many bytes the build of an index may write. All members build at once, so a build also leaves
// room for the clients' writes, and for the delete markers that dropping the index needs.
func (d diskState) buildBudget() int64 {
	d.free -= tableSpace(d.memTable) + reserveFor(d.data, d.memTable)/8
	return d.backgroundBudget()
}
