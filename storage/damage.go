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
)

// Mended reports whether this program was built with the Badger patches (internal/devtools/badgerpatch).
func Mended() bool {
	_, ok := any((*badger.DB)(nil)).(interface{ Mended() })
	return ok
}

const (
	// maxKnownBlocks bounds the damaged blocks that are remembered. Others are reported each time
	// that they are met.
	maxKnownBlocks = 10_000
	// maxDoubted is how many partitions are reported as damaged one by one, as each costs a sync.
	// If there are more, all partitions are reported at once.
	maxDoubted = 64
)

// damagedBlocks remembers the blocks of tables that were found damaged in this life. The mended
// Badger reports a block each time that it meets one, also in a compaction before that deletes
// anything.
//
// The store does not repair tables. It marks the partitions of a block as unsure, and exchanges with
// the other owners write the records anew, into other tables.
type damagedBlocks struct {
	mu    sync.Mutex
	known map[blockID]string // what was wrong when it was last met
	some  atomic.Bool        // at least one block was damaged
}

type blockID struct {
	table uint64
	block int
}

// add remembers a block and reports whether its damage is new: a block that could still be used may
// become unreadable. The caller holds mu.
func (d *damagedBlocks) add(id blockID, why error) bool {
	if d.known[id] == why.Error() {
		return false
	}
	d.some.Store(true)
	if d.known == nil {
		d.known = map[blockID]string{}
	}
	// A block beyond the bound counts as new each time. That costs a sync per report, and loses
	// nothing.
	if len(d.known) < maxKnownBlocks {
		d.known[id] = why.Error()
	}
	return true
}

// lostBlock handles a damaged block, whose entries Badger leaves out. Records with database keys
// from from on and below to may be missing now, or show an older version. Badger may call this with
// locks held.
func (s *Store) lostBlock(id blockID, from, to []byte, why error) {
	// A second reader of the block waits until the report is made.
	s.blocks.mu.Lock()
	defer s.blocks.mu.Unlock()
	if why == nil { // the block is sound at present
		delete(s.blocks.known, id)
		return
	}
	if !s.blocks.add(id, why) {
		return
	}
	s.stats.corrupt.Add(1)
	s.log.Error("a table block is corrupt; its records will be fetched from other replicas, or must be restored "+
		"from a backup if there are none",
		"table", id.table, "block", id.block, "err", why)
	// The cache would hide that the disk no longer has these records, as in noteDamage.
	s.cache.clear()
	// The name distinguishes this corruption from others.
	name := fmt.Sprintf("(block %d of table %d)", id.block, id.table)
	partitions, known := partitionsBetween(from, to)
	if !known {
		// Nobody knows where the block ended, or it had too many partitions to name each.
		s.doubtAll(name)
		return
	}
	s.observers.notifyReverted(partitions, false)
	for _, p := range partitions {
		s.observers.notifyRecordCorrupt(Key{Partition: p, Name: name})
	}
	// Hints sort after all other keys.
	if len(to) == 0 || to[0]&hintFlag != 0 {
		s.observers.notifyHintCorrupt(name)
	}
}

// doubtAll calls Observer.Reverted and Observer.StoreCorrupt.
func (s *Store) doubtAll(name string) {
	s.observers.notifyReverted(nil, true)
	s.observers.notifyStoreCorrupt(name)
}

// partitionsBetween returns the partitions that may have own records between two database keys,
// from included and to excluded; to is nil if it is not known. It returns false if there are more
// than maxDoubted, or if the keys make no sense.
func partitionsBetween(from, to []byte) (partitions []uint16, known bool) {
	// Records and chunks are two ranges of the database, each sorted by partition. The block may
	// have the end of one and the beginning of the other. Hints are no loss to a partition.
	for _, ks := range keyspaces {
		if !ks.holdsObjects {
			continue
		}
		if to != nil && bytes.Compare(to, ks.localPrefix()) <= 0 || bytes.Compare(from, []byte{ks.prefix + 1}) >= 0 {
			// The block ends before the first key of this kind, or begins after the last one.
			continue
		}
		first, last := 0, 1<<16-1
		if len(from) >= 3 && from[0] == ks.prefix {
			// The block begins within this kind. Otherwise it has the kind's first partition, too.
			first = int(binary.BigEndian.Uint16(from[1:]))
		}
		if len(to) >= 3 && to[0] == ks.prefix {
			last = int(binary.BigEndian.Uint16(to[1:]))
		}
		if last-first >= maxDoubted || last < first {
			return nil, false
		}
		for p := first; p <= last; p++ {
			partitions = append(partitions, uint16(p))
		}
	}
	return partitions, true
}

// badgerEvents receives what Badger reports. Only the patched Badger calls DamagedBlock, StartCompaction and
// DiskFull.
type badgerEvents struct {
	badgerLogger
	s *Store
}

func (b badgerEvents) DamagedBlock(table uint64, block int, from, to []byte, why error) {
	b.s.lostBlock(blockID{table, block}, from, to, why)
}

func (b badgerEvents) StartCompaction(input int64) (wrote func(int64), done func(), ok bool) {
	return b.s.startCompaction(input)
}

func (b badgerEvents) DiskFull(err error) bool { return b.s.diskFull(err) }

// Errorf fails the store, unless Badger only found the disk too full for a table. A manifest that could not be
// written always fails the store.
func (b badgerEvents) Errorf(format string, args ...any) {
	err := fmt.Errorf(format, args...)
	ofTable := strings.HasPrefix(format, "cannot start subcompaction") || strings.Contains(err.Error(), "error while creating table")
	if Mended() && ofTable && b.s.diskFull(err) {
		b.logger.Warn("not enough disk space to write a table; the database will retry", "dir", b.s.cfg.Dir)
		return
	}
	b.badgerLogger.Errorf(format, args...)
}

// warnOfFaults logs what this program lacks if it was built without the mended source of Badger.
func warnOfFaults(log *slog.Logger) {
	if !Mended() {
		log.Warn("this binary was built without Cartwheel's Badger patches, so a crash can bring back deleted keys " +
			"even on a healthy disk, and a disk error can silently lose data; build it with make")
	}
}
