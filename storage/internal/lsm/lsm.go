// Package lsm holds the shape of Badger's LSM tree, which the engine shares with tests and with the baseline of the benchmarks.
package lsm

import (
	"bytes"
	"hash/fnv"
	"os"
	"slices"

	"github.com/dgraph-io/badger/v4"
	"github.com/dgraph-io/badger/v4/options"

	"cartwheel/storage/internal/disk"
	"cartwheel/storage/internal/guard"
	"cartwheel/storage/internal/sector"
)

const mib = 1 << 20

// These constants shape the Badger database. They determine its memory use and the free-space
// reserve.
const (
	// MemTables is how many full memtables may wait to be flushed. With the active memtable and the
	// one being flushed, at most MemTables+2 exist.
	MemTables = 2
	// DefaultMemTableBytes is small because the memory and the free-space reserve grow with it, and because a flush is a
	// burst of CPU and disk work that delays writes (docs/design/storage.md#group-commit).
	DefaultMemTableBytes = 8 * mib
	// memTableJitterDivisor limits the jitter of the memtable size to this fraction (1/2) of the
	// configured size. Replicas receive the same writes, so with equal memtables they would all
	// flush at the same moment, and no quorum could hide the delay. Each node therefore uses its
	// own size. The size is the same after a restart, because logs of another size slow down the
	// start (see flushOldLogs).
	memTableJitterDivisor = 2
	// A compaction starts when level 0 has Level0Tables tables, each of which is a flushed
	// memtable. At Level0Stall tables, flushes stop until the compaction has finished. The numbers
	// are high so that a compaction brings in half as much data as the base level holds, because
	// rewriting tables costs more than all the other work of a write. Each table adds 0.1 us to a
	// read, for its bloom filter.
	Level0Tables = 20
	Level0Stall  = 40
	Compactors   = 2 // Badger's minimum

	// BloomFalsePositive yields filters of 14 bits per key, with one false positive in 1,000
	// lookups. Badger mistakes the number of hash functions for the number of bits, so its default
	// of 0.01 really gives one false positive in 27 lookups. Most reads would then search a wrong
	// table in level 0.
	BloomFalsePositive = 0.0001

	TableBlockBytes = 4 << 10

	LevelMultiplier = 10
	TableMultiplier = 2
	minTableBytes   = 2 * mib // applies when memtables are small

	// badgerTxnPercent is Badger's limit on the size of a transaction, as a percentage of a
	// memtable.
	badgerTxnPercent = 15
	// badgerNodeBytes is the size of a skip list node, rounded up. Badger limits the entries of a
	// transaction to its byte limit divided by that size.
	badgerNodeBytes = 128
	// EntryOverheadBytes is an upper bound on what Badger counts per entry in addition to the key
	// and value.
	EntryOverheadBytes = 32
	// maxInlineBytes is the largest value of a single entry. Larger records are split into chunks.
	// Badger would move values of 1 MiB to its value log, and it only logs a failed sync of that
	// file instead of returning the error.
	maxInlineBytes = 512 << 10
)

// Limits holds the size limits that are derived from the memtable size. With memtables of 8 MiB, a
// transaction has at most 983 KiB and 7,864 entries, and a value has at most 327 KiB.
type Limits struct {
	TxnBytes   int64 // maximum size of a transaction
	TxnEntries int
	Inline     int // maximum size of one entry's value
}

// NewLimits returns the size limits of a transaction and of an unchunked value for the given
// memtable size. The transaction limits are 20% below Badger's own, so that Badger never rejects a
// transaction as too large.
func NewLimits(memTableBytes int64) Limits {
	badgerLimit := memTableBytes * badgerTxnPercent / 100
	txn := badgerLimit * 8 / 10
	return Limits{
		TxnBytes:   txn,
		TxnEntries: int(badgerLimit / badgerNodeBytes * 8 / 10),
		// Use a third, so that a transaction can hold a chunk together with keys of the maximum
		// length.
		Inline: int(min(maxInlineBytes, txn/3)),
	}
}

// TableBytes returns the target size of a table in the base level. Small tables are expensive,
// because each costs a file and its syncs. Large tables need more memory,
// and more disk space during compactions.
func TableBytes(memTableBytes int64) int64 { return max(minTableBytes, memTableBytes/2) }

// LevelBytes returns the target size of the base level, into which level 0 is compacted. It is about twice the size of a full
// level 0. With a smaller base level, each table that leaves it would overlap more tables below, which must all be rewritten.
// A larger one gains little, and needs a larger free-space reserve (docs/design/storage.md#the-base-level).
func LevelBytes(memTableBytes int64) int64 { return memTableBytes * 48 }

// JitteredMemTableSize returns memTableBytes plus up to 50%, chosen by a hash of the owning node's
// name, so that replicas flush at different times. If owner is empty, it returns memTableBytes.
func JitteredMemTableSize(memTableBytes int64, owner string) int64 {
	if owner == "" {
		return memTableBytes
	}
	h := fnv.New64a()
	h.Write([]byte(owner)) // This never fails.
	return memTableBytes + int64(h.Sum64()%uint64(memTableBytes/memTableJitterDivisor))
}

// MaxJitteredMemTableSize returns the upper bound of JitteredMemTableSize over all owners.
func MaxJitteredMemTableSize(memTableBytes int64) int64 {
	return memTableBytes + memTableBytes/memTableJitterDivisor
}

// Options returns the options with which the store opens Badger, without a logger and without jitter.
func Options(dir string, memTableBytes int64, syncs bool) badger.Options {
	o := badger.DefaultOptions(dir)
	// On systems with disk.OwnSync, disk.LogWatch syncs the log instead of Badger, at half the
	// cost.
	o.SyncWrites = syncs && !disk.OwnSync
	// Badger also keeps the older versions that open snapshots need (see SetDiscardTs).
	o.NumVersionsToKeep = 1
	o.DetectConflicts = false // There is only one writer.
	o.MetricsEnabled = false
	o.Logger = nil

	o.MemTableSize = memTableBytes
	o.NumMemtables = MemTables
	o.NumLevelZeroTables = Level0Tables
	o.NumLevelZeroTablesStall = Level0Stall
	o.NumCompactors = Compactors
	o.BaseTableSize = TableBytes(memTableBytes)
	o.BaseLevelSize = LevelBytes(memTableBytes)
	o.LevelSizeMultiplier = LevelMultiplier
	o.TableSizeMultiplier = TableMultiplier
	o.MaxLevels = 7
	o.CompactL0OnClose = false
	o.LmaxCompaction = false

	// When an unpatched iterator meets an unreadable block, it silently skips the rest of the
	// table, so one flipped bit would hide megabytes. These options ensure that a block never
	// becomes unreadable as a whole: there is no compression, and Badger verifies no checksums.
	// Instead, each record has its own checksum, and the patches or the guards report corrupt blocks (see
	// package engine).
	o.Compression = options.None
	o.ChecksumVerificationMode = options.NoVerification
	o.BlockSize = TableBlockBytes
	o.BloomFalsePositive = BloomFalsePositive
	o.BlockCacheSize = 0 // Uncompressed blocks are read directly from the mapped file.
	o.IndexCacheSize = 0 // Indexes are read directly from the mapped file.

	// The value log exists but stays empty, because every value is below this threshold.
	o.ValueThreshold = min(1*mib, memTableBytes*badgerTxnPercent/100)
	o.ValueLogFileSize = 1 * mib
	o.ValueLogMaxEntries = 1 << 20
	return o
}

// PatchedDB lists the methods that Cartwheel's patches add to badger.DB (see
// internal/devtools/badgerpatch). None of them blocks.
type PatchedDB interface {
	// FlushSoon makes the next commit start a new memtable.
	FlushSoon()
	// Flushing reports whether a memtable is being flushed or waits to be flushed to level 0.
	Flushing() bool
	// MemTableBytes returns the size of the data that is not in tables yet.
	MemTableBytes() int64
	// CompactSoon requests one compaction of the oldest tables of a level. For a level other than
	// 0, a nonzero table id requests that this table be rewritten in place instead. pace is called
	// with the size of each entry, and may sleep. The result is false if another compaction is
	// using the tables, or if the compaction would read more than room bytes.
	CompactSoon(level int, table uint64, room int64, pace func(int)) <-chan bool
}

// Probe lets tests reach below the engine.
type Probe struct {
	Commit   func(txn *badger.Txn, at uint64) error // writes a transaction to the log
	Options  func(*badger.Options)                  // if not nil, changes the options before the database is opened
	Read     func() error                           // if not nil, can fail any read of the database, even from memory
	ReadFile sector.InjectFault                     // if not nil, can fail the reads of files that are not mapped
	// WriteLog, if not nil, replaces File.WriteAt for the logs of the patched Badger.
	WriteLog func(file *os.File, data []byte, offset int64) (int, error)
	// The engine sets these fields when it opens the database.
	DB    *badger.DB
	Audit *guard.Audit
	Logs  *disk.LogWatch
}

// maxOverlap is how many tables of the next level a table may overlap before the engine splits
// it. Badger's compactions start a new table at an overlap of ten.
const maxOverlap = 12

// WideTables returns the tables below level 0 that overlap more than maxOverlap tables of the next level.
func WideTables(tables []badger.TableInfo) (wide []badger.TableInfo) {
	levels := map[int][]badger.TableInfo{}
	for _, t := range tables {
		levels[t.Level] = append(levels[t.Level], t)
	}
	// Ignore the 8-byte timestamp at the end of each key.
	compare := func(a, b []byte) int { return bytes.Compare(a[:len(a)-8], b[:len(b)-8]) }
	for _, level := range levels {
		slices.SortFunc(level, func(a, b badger.TableInfo) int { return compare(a.Left, b.Left) })
	}
	for _, t := range tables {
		below := levels[t.Level+1]
		first, _ := slices.BinarySearchFunc(below, t.Left, func(b badger.TableInfo, key []byte) int { return compare(b.Right, key) })
		if last := first + maxOverlap; t.Level > 0 && last < len(below) && compare(below[last].Left, t.Right) <= 0 {
			wide = append(wide, t)
		}
	}
	return wide
}

// CommitThrough returns a Probe.Commit. Simulations pass a simulated disk, which may be slow or fail. Other callers pass nil.
func CommitThrough(simulated func(store func() error) error) func(*badger.Txn, uint64) error {
	return func(txn *badger.Txn, at uint64) error {
		if simulated == nil {
			return txn.CommitAt(at, nil)
		}
		return simulated(func() error { return txn.CommitAt(at, nil) })
	}
}
