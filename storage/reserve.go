package storage

import (
	"slices"

	"cartwheel/vclock"
)

// This file has the rules of the free-space reserve as pure functions. space.go applies them, and
// docs/decisions/0007 explains them.
//
// Badger writes its logs through sparse memory-mapped files. On a full disk such a write returns no
// error: it raises SIGBUS, which ends the process. Deleting also needs space, first for the tombstones
// and then for the compaction that removes the old values. The store therefore keeps a reserve, and
// divides it so that no class of operations can use up the space that a more urgent class needs:
//
//	free space is at least        the store accepts
//	the whole reserve             all writes
//	halfway to the next line      tombstones that replace no value
//	reclaimRoom + 2 tables        objects for recovering partitions
//	reclaimRoom + 1 table         tombstones that replace a value
//	reclaimRoom + half a table    drops and reap numbers
//
// Each line includes minimumRoom. A "table" is tableRoom, 15 MiB by default. The reserve exceeds
// reclaimRoom by at least four tables.

// A writeClass says how much of the reserve an operation may use. Later classes may use more.
type writeClass uint8

const (
	classValue     writeClass = iota // adds a value
	classTombstone                   // neither adds nor removes a value, like a delete of an absent key
	classRecovery                    // a merge with Merge.Recovery set
	classDelete                      // removes a value and adds none
	classDrop                        // removes a record, or stores the reap number that permits this
)

// classify returns the class of a change of an object from before to after.
func classify(before, after vclock.Object) writeClass {
	switch {
	case hasValueNotIn(after, before):
		return classValue
	case hasValueNotIn(before, after):
		return classDelete
	}
	return classTombstone
}

// hasValueNotIn reports whether a has a sibling that is no tombstone and that b lacks.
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

// txnRoom is the disk space that one transaction can take in the log.
func txnRoom(memTable int64) int64 { return newLimits(memTable).txnBytes * 5 / 4 }

// tableRoom is the disk space that the table of one memtable can take. Badger fills a memtable up to one
// transaction beyond its size, and the index and the bloom filter add up to about an eighth.
func tableRoom(memTable int64) int64 { return largestMemTable(memTable) * 5 / 4 }

// minimumRoom is the space for one transaction and one flush. Flushing many memtables needs no more, because
// each flush deletes its log. Compactions never use this space.
func minimumRoom(memTable int64) int64 { return txnRoom(memTable) + tableRoom(memTable) }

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
	return 2*level0Stall*tableRoom(memTable) + baseLevel + compactors*(1+overlap)*lowest
}

// reserveFor returns the size of the whole reserve for a database with so many bytes of data. The output of a
// compaction exists beside its input for a while, and is no larger. A small database therefore needs its own
// size again: 76 MiB more than its data with memtables of 8 MiB.
func reserveFor(data, memTable int64) int64 {
	data += (memTables + 2) * tableRoom(memTable)
	return minimumRoom(memTable) + min(data, largestCompactions(data, memTable))
}

// reclaimRoom is the free space with which the store can still reclaim space, one compaction at a time.
func reclaimRoom(data, memTable int64) int64 {
	return minimumRoom(memTable) + min(data, largestCompactions(data, memTable)/compactors)
}

// minFreeFor returns the free space that must remain after an operation of the class.
func minFreeFor(class writeClass, data, memTable int64) int64 {
	table := tableRoom(memTable)
	switch class {
	case classTombstone:
		return (reserveFor(data, memTable) + minFreeFor(classRecovery, data, memTable)) / 2
	case classRecovery:
		return reclaimRoom(data, memTable) + 2*table
	case classDelete:
		return reclaimRoom(data, memTable) + table
	case classDrop:
		return reclaimRoom(data, memTable) + table/2
	}
	return reserveFor(data, memTable)
}

// diskState is one measurement of the disk and the database, in bytes.
type diskState struct {
	free int64 // as the file system reports it
	data int64 // in tables and memtables
	// Running compactions have written compacted bytes so far, and may write up to promised bytes more.
	compacted, promised int64

	memTable int64 // Config.MemTableBytes
	minFree  int64 // Config.MinFreeBytes
}

// reserve returns the free space below which the store is in read-only mode.
func (d diskState) reserve() int64 { return max(reserveFor(d.data, d.memTable), d.minFree) }

// resumeAt returns the free space at which the store leaves read-only mode. It lies above the reserve, so
// that the first few writes do not bring the mode back.
func (d diskState) resumeAt() int64 { return d.reserve() + d.memTable }

// settledFree returns the least free space that there will be when the running compactions have deleted their
// input. Decisions use this figure, so that a compaction does not switch the store to read-only mode.
func (d diskState) settledFree() int64 { return d.free + d.compacted }

// spare returns the free space that neither the log, nor a flush, nor a running compaction may need.
func (d diskState) spare() int64 { return d.free - d.promised - minimumRoom(d.memTable) }

// room returns how many bytes the operations of a class may write. It is negative below their limit.
func (d diskState) room(class writeClass) int64 {
	limit := d.reserve()
	if class != classValue {
		limit = minFreeFor(class, d.data, d.memTable)
	}
	// Each byte counts twice: it takes free space, and it raises the limit, because it has to be compacted.
	return min((d.settledFree()-limit)/2, d.spare())
}

// lowOnSpace decides whether the store is in read-only mode, given whether it was so far.
func (d diskState) lowOnSpace(was bool) bool {
	if was {
		return d.settledFree() < d.resumeAt()
	}
	return d.settledFree() < d.reserve()
}
