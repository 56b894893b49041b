package storage

import (
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"

	"cartwheel/storage/internal/codec"
	"cartwheel/storage/internal/engine"
	"cartwheel/vclock"
)

// Patched reports whether this program was built with the Badger patches (internal/devtools/badgerpatch).
func Patched() bool { return engine.Patched() }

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
	errors map[engine.BlockID]string // last error of each block
	found  atomic.Bool               // whether any block has been found corrupt, or any record lost
	// lastSuspect has the newest actor that a corrupt block may have hidden writes of, for each partition. A partition
	// without an entry has had no write since its last corruption, so all actors are suspect there.
	lastSuspect map[uint16]vclock.Actor
}

// mayHideWritesOf reports whether a record of the partition that has just been read may lack writes of its actor. newest
// is the last actor that was allocated. Blocks are immutable, so a block cannot hide the writes of an actor that was
// allocated after the block's report. Each report therefore costs a key at most one more actor.
func (d *corruptBlockSet) mayHideWritesOf(partition uint16, actor, newest vclock.Actor) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	if _, ok := d.lastSuspect[partition]; !ok {
		d.lastSuspect[partition] = newest
	}
	last := d.lastSuspect[partition]
	return actor.Run == last.Run && actor.Epoch <= last.Epoch
}

// add records a corrupt block, and reports whether the block or its error is new. The error can
// change when a block that was still usable becomes unreadable. The caller must hold d.mu.
func (d *corruptBlockSet) add(id engine.BlockID, cause error) bool {
	if d.errors[id] == cause.Error() {
		return false
	}
	d.found.Store(true)
	if d.errors == nil {
		d.errors, d.lastSuspect = map[engine.BlockID]string{}, map[uint16]vclock.Actor{}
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
func (s *Store) reportCorruptBlock(id engine.BlockID, from, to []byte, cause error) {
	// A second reader of the block must wait until the observers have been notified.
	s.corruptBlocks.mu.Lock()
	defer s.corruptBlocks.mu.Unlock()
	if cause == nil { // The block is currently valid.
		if _, wasCorrupt := s.corruptBlocks.errors[id]; wasCorrupt {
			s.ResetDerived() // The block's records are back, and a build may have skipped them.
			s.cache.clear()  // The cache may have the older versions that reads found instead.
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
		"table", id.Table, "block", id.Block, "err", cause)
	// The cache would hide that the disk has lost these records (see reportIfCorrupt).
	s.cache.clear()
	// The name distinguishes this corruption from others.
	name := fmt.Sprintf("(block %d of table %d)", id.Block, id.Table)
	partitions, known := partitionsBetween(from, to)
	hasHints := len(to) == 0 || to[0]&codec.HintFlag != 0 // Hints sort after all other keys.
	maps.DeleteFunc(s.corruptBlocks.lastSuspect, func(p uint16, _ vclock.Actor) bool { return !known || hasHints || slices.Contains(partitions, p) })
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
	if bytes.Compare(from, []byte{codec.MetadataKeyspace.Prefix + 1}) < 0 {
		s.observers.notifyMetadataCorrupt()
	}
	if hasHints {
		s.observers.notifyHintCorrupt(name)
	}
}

// reportLoss is like reportCorruptBlock for a loss that may concern any record.
func (s *Store) reportLoss(name string) {
	s.corruptBlocks.mu.Lock()
	s.corruptBlocks.lastSuspect = map[uint16]vclock.Actor{}
	s.corruptBlocks.found.Store(true)
	s.corruptBlocks.mu.Unlock()
	s.reportStoreCorrupt(name)
}

// reportStoreCorrupt notifies the observers that any partition may have lost writes or reverted to
// older records. Observer.StoreCorrupt describes name.
func (s *Store) reportStoreCorrupt(name string) {
	s.hasLostWrites.Store(true)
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
	for _, ks := range codec.Keyspaces {
		if !ks.HoldsObjects {
			continue
		}
		if to != nil && bytes.Compare(to, ks.LocalPrefix()) <= 0 || bytes.Compare(from, []byte{ks.Prefix + 1}) >= 0 {
			// The block lies entirely before or after this keyspace.
			continue
		}
		first, last := 0, 1<<16-1
		if len(from) >= 3 && from[0] == ks.Prefix {
			// The block starts inside this keyspace. Otherwise it also covers the first partition.
			first = int(binary.BigEndian.Uint16(from[1:]))
		}
		if len(to) >= 3 && to[0] == ks.Prefix {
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

// Verify selects the tables that Store.Verify reads from disk. A Scan cannot check the disk,
// because it reads from the page cache and the memtable, which can stay valid for months while the
// disk is corrupt.
type Verify struct {
	// The tables are divided into Parts groups, at least 1, and Part selects one group. Part 0
	// first flushes the memtable. After all parts, every record that existed at the start has
	// therefore been read, or rewritten by a compaction.
	Part, Parts int
	// Keep copies each corrupt table to the directory "damaged" before the table is replaced. It is
	// for records of which no other member has a replica. A table that cannot be copied is not
	// replaced. Without Keep, only a table that loses a block is copied, and that copy may fail.
	Keep bool
	// Wait is called with the size of each read before the read, and may throttle it. An error from
	// Wait stops the verification.
	Wait func(bytes int) error
}

// Verify reads tables from disk, checks their checksums, and rewrites the corrupt tables.
// Unreadable records are reported to the observers. Verify returns how many tables were corrupt,
// and how many of those could not be rewritten. It blocks, and must return before Close is called.
func (s *Store) Verify(ctx context.Context, v Verify) (corrupt, left int, err error) {
	if s.db.CanReclaim() && v.Part == 0 && !s.db.FlushMemTable() {
		return 0, 0, cmp.Or(s.Fenced(), ErrNotWritten)
	}
	return s.db.Verify(ctx, v.Part, v.Parts, v.Keep, v.Wait)
}
