package engine

import "cartwheel/storage/internal/lsm"

// Large memtables bring more data into each compaction of level 0, so the lower levels are rewritten less often. They change
// nothing else: transactions, the lower levels and the free-space reserve follow Config.MemTableBytes. The engine can therefore
// return to the normal size at any time, by flushing early (docs/design/storage.md#group-commit).

// roomInMemTables is the free space above the reserve that large memtables require, as a multiple of their size. It is over six
// times a full level 0, so the large tables are compacted before the disk is full, even if several nodes share the disk.
const roomInMemTables = 128

// hasRoomFor reports whether the disk is far enough from read-only mode for memtables of the given size.
func (d DiskState) hasRoomFor(largeMemTable int64) bool {
	return d.FreeAfterCompactions()-d.Reserve() >= roomInMemTables*largeMemTable
}

// memTableSizes holds sizes in bytes, which include the jitter.
type memTableSizes struct {
	normal     int64
	extra      int64 // what large memtables add; 0 if the database was opened without them
	sinceCheck int64 // committed since the last check of the free space; only the writer uses it
}

// capacity returns the size at which Badger flushes a memtable by itself.
func (m *memTableSizes) capacity() int64 { return m.normal + m.extra }

// chooseMemTables sets the size with which the database is opened. An unpatched Badger cannot flush early, and keeps the normal size.
func (e *Engine) chooseMemTables() error {
	e.memTables.normal = lsm.JitteredMemTableSize(e.MemTableBytes, e.Owner)
	if !Patched() || e.LargeMemTableBytes <= e.MemTableBytes {
		return nil
	}
	d, err := e.MeasureDisk()
	if err == nil && d.hasRoomFor(e.LargeMemTableBytes) {
		e.memTables.extra = e.LargeMemTableBytes - e.MemTableBytes
	}
	return err
}

// ChosenMemTableBytes returns Config.LargeMemTableBytes if the database was opened with that size, and otherwise Config.MemTableBytes.
func (e *Engine) ChosenMemTableBytes() int64 { return e.MemTableBytes + e.memTables.extra }

// limitMemTable counts the bytes of a commit, and has a large memtable flushed at the normal size while the disk lacks room.
func (e *Engine) limitMemTable(committed int64) {
	m := &e.memTables
	if m.sinceCheck += committed; m.extra == 0 || m.sinceCheck < m.normal {
		return
	}
	m.sinceCheck = 0
	if d, ok := e.MeasureOrFail(); ok && !d.hasRoomFor(e.LargeMemTableBytes) {
		e.patched.FlushSoon()
	}
}
