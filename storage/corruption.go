package storage

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/dgraph-io/badger/v4"

	"cartwheel/storage/internal/guard"
)

// Patched reports whether this program was built with the Badger patches (internal/devtools/badgerpatch).
func Patched() bool {
	_, ok := any((*badger.DB)(nil)).(interface{ Patched() })
	return ok
}

const (
	// maxTrackedBlocks limits how many corrupt blocks the store remembers. Further blocks are
	// reported again each time they are read.
	maxTrackedBlocks = 10_000
	// maxReportedPartitions limits how many partitions are reported individually for one corrupt
	// block, because each report costs a sync. Beyond the limit, the whole store is reported
	// instead.
	maxReportedPartitions = 64
)

// corruptBlockSet remembers the table blocks that were found corrupt since Open, so that each is
// reported only once. The patched Badger reports a corrupt block on every read. That includes reads
// by a compaction, before the compaction deletes anything.
//
// The store does not repair tables. The node marks the block's partitions as recovering, and
// anti-entropy writes their records again, into other tables.
type corruptBlockSet struct {
	mu     sync.Mutex
	errors map[blockID]string // last error of each block
	found  atomic.Bool        // whether any block has been found corrupt
}

type blockID struct {
	table uint64
	block int
}

// add records a corrupt block, and reports whether the block or its error is new. The error can
// change when a block that was still usable becomes unreadable. The caller must hold d.mu.
func (d *corruptBlockSet) add(id blockID, cause error) bool {
	if d.errors[id] == cause.Error() {
		return false
	}
	d.found.Store(true)
	if d.errors == nil {
		d.errors = map[blockID]string{}
	}
	// A block beyond the limit counts as new every time. That costs a sync per report, but loses
	// nothing.
	if len(d.errors) < maxTrackedBlocks {
		d.errors[id] = cause.Error()
	}
	return true
}

// reportCorruptBlock logs a corrupt table block, whose entries Badger skips, and notifies the
// observers of the affected partitions and hints. Records with database keys in [from, to) may now
// be missing or may have reverted to an older version. A block is reported only once per error, and
// a nil cause means that the block is valid again. Badger may hold locks while it calls this
// function. A new report also clears the cache.
func (s *Store) reportCorruptBlock(id blockID, from, to []byte, cause error) {
	// A second reader of the block must wait until the observers have been notified.
	s.corruptBlocks.mu.Lock()
	defer s.corruptBlocks.mu.Unlock()
	if cause == nil { // The block is currently valid.
		if _, wasCorrupt := s.corruptBlocks.errors[id]; wasCorrupt {
			s.ResetDerived() // The block's records are back, and a build may have skipped them.
		}
		delete(s.corruptBlocks.errors, id)
		return
	}
	if !s.corruptBlocks.add(id, cause) {
		return
	}
	s.stats.corrupt.Add(1)
	s.log.Error("a table block is corrupt; its records will be fetched from other replicas, or must be restored "+
		"from a backup if there are none",
		"table", id.table, "block", id.block, "err", cause)
	// The cache would hide that the disk has lost these records (see reportIfCorrupt).
	s.cache.clear()
	// The name distinguishes this corruption from others.
	name := fmt.Sprintf("(block %d of table %d)", id.block, id.table)
	partitions, known := partitionsBetween(from, to)
	if !known {
		// The end of the block is unknown, or the block spans too many partitions to list.
		s.reportStoreCorrupt(name)
		return
	}
	s.ResetDerived() // The block may have held derived entries, or a record whose older version has none.
	s.observers.notifyReverted(partitions, false)
	for _, p := range partitions {
		s.observers.notifyRecordCorrupt(Key{Partition: p, Name: name})
	}
	// The metadata sorts before all other keys.
	if bytes.Compare(from, []byte{metadataKeyspace.prefix + 1}) < 0 {
		s.observers.notifyMetadataCorrupt()
	}
	// Hints sort after all other keys.
	if len(to) == 0 || to[0]&hintFlag != 0 {
		s.observers.notifyHintCorrupt(name)
	}
}

// reportStoreCorrupt notifies the observers that any partition may have lost writes or reverted to
// older records. Observer.StoreCorrupt describes name.
func (s *Store) reportStoreCorrupt(name string) {
	s.ResetDerived()
	s.observers.notifyReverted(nil, true)
	s.observers.notifyStoreCorrupt(name)
}

// partitionsBetween returns the partitions that may have local objects under the database keys in
// [from, to). to is nil if the end is unknown. known is false if a keyspace has more than
// maxReportedPartitions such partitions, or if the keys are inconsistent.
func partitionsBetween(from, to []byte) (partitions []uint16, known bool) {
	// Each keyspace is sorted by partition, and a block may span the end of one keyspace and the
	// start of the next. Hints are ignored, because they are not part of the local replica.
	for _, ks := range keyspaces {
		if !ks.holdsObjects {
			continue
		}
		if to != nil && bytes.Compare(to, ks.localPrefix()) <= 0 || bytes.Compare(from, []byte{ks.prefix + 1}) >= 0 {
			// The block lies entirely before or after this keyspace.
			continue
		}
		first, last := 0, 1<<16-1
		if len(from) >= 3 && from[0] == ks.prefix {
			// The block starts inside this keyspace. Otherwise it also covers the first partition.
			first = int(binary.BigEndian.Uint16(from[1:]))
		}
		if len(to) >= 3 && to[0] == ks.prefix {
			last = int(binary.BigEndian.Uint16(to[1:]))
		}
		if last-first >= maxReportedPartitions || last < first {
			return nil, false
		}
		for p := first; p <= last; p++ {
			partitions = append(partitions, uint16(p))
		}
	}
	return partitions, true
}

// badgerEvents receives what Badger reports. Only the patched Badger calls CorruptBlock, StartCompaction and
// DiskFull.
type badgerEvents struct {
	badgerLogger
	s     *Store
	audit *guard.Audit
}

// newBadgerEvents returns the logger for a database. An unpatched Badger may panic or hang after an error, so an error then
// halts the audit, which also fails the store.
func (s *Store) newBadgerEvents(audit *guard.Audit) badgerEvents {
	failed := s.reportFailure
	if audit != nil {
		failed = audit.Halt
	}
	return badgerEvents{badgerLogger{s.log, failed}, s, audit}
}

// Debugf informs the audit of the progress of compactions.
func (b badgerEvents) Debugf(format string, args ...any) { b.audit.Observe(format, args) }

// Warningf logs a warning from Badger, and informs the audit.
func (b badgerEvents) Warningf(format string, args ...any) {
	b.badgerLogger.Warningf(format, args...)
	b.audit.Observe(format, args)
}

// CorruptBlock logs a corrupt table block that Badger has found, and notifies the observers (see
// Store.reportCorruptBlock).
func (b badgerEvents) CorruptBlock(table uint64, block int, from, to []byte, cause error) {
	b.s.reportCorruptBlock(blockID{table, block}, from, to, cause)
}

// StartCompaction reserves disk space for a compaction of input bytes, or vetoes the compaction
// (see Store.startCompaction).
func (b badgerEvents) StartCompaction(input int64) (grew func(int64), done func(), ok bool) {
	return b.s.startCompaction(input)
}

// DiskFull reports whether Badger's error err only means that the disk is full, so that Badger may
// retry (see Store.isDiskFullError).
func (b badgerEvents) DiskFull(err error) bool { return b.s.isDiskFullError(err) }

// Errorf logs an error from Badger and fails the store, unless Badger has only run out of disk
// space for a table. A manifest that could not be written always fails the store.
func (b badgerEvents) Errorf(format string, args ...any) {
	err := fmt.Errorf(format, args...)
	ofTable := strings.HasPrefix(format, "cannot start subcompaction") || strings.Contains(err.Error(), "error while creating table")
	if Patched() && ofTable && b.s.isDiskFullError(err) {
		b.logger.Warn("not enough disk space to write a table; the database will retry", "dir", b.s.cfg.Dir)
		return
	}
	b.badgerLogger.Errorf(format, args...)
}

// logIfUnpatched says what this binary lacks if it was built without the Badger patches.
func logIfUnpatched(log *slog.Logger) {
	if !Patched() {
		log.Info("this binary was built without the Badger patches; a binary from make is faster, frees disk space " +
			"sooner, and copes better with a full or failing disk")
	}
}
