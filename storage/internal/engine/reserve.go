package engine

import (
	"cartwheel/storage/internal/disk"
	"cartwheel/storage/internal/lsm"
)

// This file has the rules of the free-space reserve as pure functions. The store applies them, and
// docs/design/storage.md#disk-faults explains them.
//
// On a full disk, a write to a log fails the store. An unpatched Badger writes through a mapping
// instead, and gets SIGBUS, which kills the process. Deleting also needs space, first for
// the tombstones and then for the compaction that removes the old values. The store therefore keeps
// a reserve, and divides it so that no class of operations can use up the space that a more urgent
// class needs:
//
//	free space is at least              the store accepts
//	the whole reserve                   all writes
//	halfway to the next line            tombstones that replace no value
//	CompactionHeadroom + 2 tables       objects for recovering partitions
//	CompactionHeadroom + 1 table        tombstones that replace a value, and deletions of derived entries
//	CompactionHeadroom + half a table   drops and reap epochs
//
// Each line includes MinimumSpace. A "table" is TableSpace, 15 MiB by default. The reserve exceeds
// CompactionHeadroom by at least four tables.

// WriteClass determines how much of the reserve an operation may use. Later classes may use more.
type WriteClass uint8

const (
	ClassValue     WriteClass = iota // adds a value
	ClassTombstone                   // neither adds nor removes a value, like a delete of an absent key
	ClassRecovery                    // a merge with Merge.Recovery set
	ClassDelete                      // removes a value and adds none
	ClassDrop                        // removes a record, or stores the reap epoch that permits this
)

// TxnSpace returns the disk space that one transaction can take in the log, for the given memtable
// size.
func TxnSpace(memTable int64) int64 { return lsm.NewLimits(memTable).TxnBytes * 5 / 4 }

// TableSpace returns the disk space that one flushed memtable can take. Badger fills a memtable up
// to one transaction beyond its size, and the index and the bloom filter add up to about an eighth.
func TableSpace(memTable int64) int64 { return lsm.MaxJitteredMemTableSize(memTable) * 5 / 4 }

// MinimumSpace returns the disk space for one transaction and one flush. Flushing many memtables
// needs no more, because each flush deletes its log. Compactions never use this space.
func MinimumSpace(memTable int64) int64 { return TxnSpace(memTable) + TableSpace(memTable) }

// largestCompactions estimates the input of the largest compactions that can run at once in a large database:
//
//   - Level 0 is compacted into the base level. Level 0 stalls at lsm.Level0Stall tables, and the base level
//     may hold as much again beyond its own size.
//   - Each compactor merges one table with the tables below that it overlaps. These are five on average,
//     and the estimate allows for 20. splitWideTables splits tables that overlap too many.
func largestCompactions(data, memTable int64) int64 {
	const overlap = 20
	lowest, baseLevel := lsm.TableBytes(memTable), lsm.LevelBytes(memTable)
	for size := data; size > baseLevel; size /= lsm.LevelMultiplier {
		// Each further level is ten times larger, and its tables are twice as large.
		lowest *= lsm.TableMultiplier
	}
	return 2*lsm.Level0Stall*TableSpace(memTable) + baseLevel + lsm.Compactors*(1+overlap)*lowest
}

// ReserveFor returns the size of the whole reserve for a database with data bytes. The input and
// output of a compaction coexist for a while, and the output is no larger than the input. A small
// database therefore needs a reserve of its own size, plus 76 MiB with memtables of 8 MiB.
func ReserveFor(data, memTable int64) int64 {
	data += (lsm.MemTables + 2) * TableSpace(memTable)
	return MinimumSpace(memTable) + min(data, largestCompactions(data, memTable))
}

// CompactionHeadroom returns the minimum free space with which the store can still reclaim space,
// by running one compaction at a time.
func CompactionHeadroom(data, memTable int64) int64 {
	intoBaseLevel := lsm.Level0Stall*TableSpace(memTable) + lsm.LevelBytes(memTable)
	return MinimumSpace(memTable) + min(data, max(intoBaseLevel, largestCompactions(data, memTable)/lsm.Compactors))
}

// MinFreeFor returns the free space that must remain after an operation of the class.
func MinFreeFor(class WriteClass, data, memTable int64) int64 {
	table := TableSpace(memTable)
	switch class {
	case ClassTombstone:
		return (ReserveFor(data, memTable) + MinFreeFor(ClassRecovery, data, memTable)) / 2
	case ClassRecovery:
		return CompactionHeadroom(data, memTable) + 2*table
	case ClassDelete:
		return CompactionHeadroom(data, memTable) + table
	case ClassDrop:
		return CompactionHeadroom(data, memTable) + table/2
	}
	return ReserveFor(data, memTable)
}

// DiskState is one measurement of the disk and the database, in bytes.
type DiskState struct {
	Free int64 // as the file system reports it
	Data int64 // size of the tables and memtables
	// Running compactions have added compacted bytes that they will free again, and may add up to reserved bytes more.
	compacted, reserved int64

	MemTable int64 // Config.MemTableBytes
	minFree  int64 // Config.MinFreeBytes

	Inodes disk.Inodes
}

// Reserve returns the free space below which the store is in read-only mode.
func (d DiskState) Reserve() int64 { return max(ReserveFor(d.Data, d.MemTable), d.minFree) }

// ResumeAt returns the free space at which the store leaves read-only mode. It is higher than the
// reserve, so that the first few writes do not make the store read-only again.
func (d DiskState) ResumeAt() int64 { return d.Reserve() + d.MemTable }

// FreeAfterCompactions returns a lower bound on the free space after the running compactions have
// deleted their input. Decisions use this figure, so that a compaction does not switch the store to
// read-only mode.
func (d DiskState) FreeAfterCompactions() int64 { return d.Free + d.compacted }

// SpareBytes returns the free space that is not needed for the log, a flush or the running
// compactions. It may be negative, and always is if the inodes have run out.
func (d DiskState) SpareBytes() int64 {
	if d.OutOfInodes() {
		return -1
	}
	return d.Free - d.reserved - MinimumSpace(d.MemTable)
}

// BudgetFor returns how many bytes the operations of a class may still write. It is negative if the
// free space is below the limit of that class.
func (d DiskState) BudgetFor(class WriteClass) int64 {
	if class < ClassRecovery && d.LowOnInodes(false) {
		return -1
	}

	limit := d.Reserve()
	if class != ClassValue {
		limit = MinFreeFor(class, d.Data, d.MemTable)
	}
	// Each byte counts twice: it takes free space, and it raises the limit, because it has to be compacted.
	return min((d.FreeAfterCompactions()-limit)/2, d.SpareBytes())
}

// LowOnSpace reports whether the store should be in read-only mode. was says whether it is in that
// mode now, in which case the higher threshold ResumeAt applies.
func (d DiskState) LowOnSpace(was bool) bool {
	if d.LowOnInodes(was) {
		return true
	}
	if was {
		return d.FreeAfterCompactions() < d.ResumeAt()
	}
	return d.FreeAfterCompactions() < d.Reserve()
}

// BackgroundBudget returns how many bytes background work may write without bringing on read-only mode. It leaves room
// for a flush, during which a memtable is on the disk twice.
func (d DiskState) BackgroundBudget() int64 {
	d.Free -= TableSpace(d.MemTable)
	return d.BudgetFor(ClassValue)
}

// BuildBudget returns how many bytes the build of an index may write. All members build at once, so a build also leaves
// room for the clients' writes, and for the delete markers that dropping the index needs.
func (d DiskState) BuildBudget() int64 {
	d.Free -= TableSpace(d.MemTable) + ReserveFor(d.Data, d.MemTable)/8
	return d.BackgroundBudget()
}
