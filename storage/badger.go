package storage

import (
	"fmt"
	"hash/fnv"
	"log/slog"
	"strings"

	"github.com/dgraph-io/badger/v4"
	"github.com/dgraph-io/badger/v4/options"

	"cartwheel/storage/internal/disk"
)

// These constants shape the Badger database. They determine its memory use and the free-space
// reserve.
const (
	// memTables is how many full memtables may wait to be flushed. With the active memtable and the
	// one being flushed, at most memTables+2 exist.
	memTables = 2
	// defaultMemTableBytes is small because a flush is a burst of CPU and disk work that delays
	// writes. With 32 MiB, writes waited for 0.3 s (docs/decisions/0002).
	defaultMemTableBytes = 8 * mib
	// memTableJitterDivisor limits the jitter of the memtable size to this fraction (1/2) of the
	// configured size. Replicas receive the same writes, so with equal memtables they would all
	// flush at the same moment, and no quorum could hide the delay. Each node therefore uses its
	// own size. The size is the same after a restart, because logs of another size slow down the
	// start (see flushOldLogs).
	memTableJitterDivisor = 2
	// A compaction starts when level 0 has level0Tables tables, each of which is a flushed
	// memtable. At level0Stall tables, flushes stop until the compaction has finished. The numbers
	// are high so that a compaction brings in half as much data as the base level holds, because
	// rewriting tables costs more than all the other work of a write. Each table adds 0.1 us to a
	// read, for its bloom filter.
	level0Tables = 20
	level0Stall  = 40
	compactors   = 2 // Badger's minimum

	// bloomFalsePositive yields filters of 14 bits per key, with one false positive in 1,000
	// lookups. Badger mistakes the number of hash functions for the number of bits, so its default
	// of 0.01 really gives one false positive in 27 lookups. Most reads would then search a wrong
	// table in level 0.
	bloomFalsePositive = 0.0001

	tableBlockBytes = 4 << 10

	levelMultiplier = 10
	tableMultiplier = 2
	minTableBytes   = 2 * mib // applies when memtables are small

	// badgerTxnPercent is Badger's limit on the size of a transaction, as a percentage of a
	// memtable.
	badgerTxnPercent = 15
	// badgerNodeBytes is the size of a skip list node, rounded up. Badger limits the entries of a
	// transaction to its byte limit divided by that size.
	badgerNodeBytes = 128
	// entryOverheadBytes is an upper bound on what Badger counts per entry in addition to the key
	// and value.
	entryOverheadBytes = 32
	// maxInlineBytes is the largest value of a single entry. Larger records are split into chunks.
	// Badger would move values of 1 MiB to its value log, and it only logs a failed sync of that
	// file instead of returning the error.
	maxInlineBytes = 512 << 10
)

// limits holds the size limits that are derived from the memtable size. With memtables of 8 MiB, a
// transaction has at most 983 KiB and 7,864 entries, and a value has at most 327 KiB.
type limits struct {
	txnBytes   int64 // maximum size of a transaction
	txnEntries int
	inline     int // maximum size of one entry's value
}

// newLimits returns the size limits of a transaction and of an unchunked value for the given
// memtable size. The transaction limits are 20% below Badger's own, so that Badger never rejects a
// transaction as too large.
func newLimits(memTableBytes int64) limits {
	badgerLimit := memTableBytes * badgerTxnPercent / 100
	txn := badgerLimit * 8 / 10
	return limits{
		txnBytes:   txn,
		txnEntries: int(badgerLimit / badgerNodeBytes * 8 / 10),
		// Use a third, so that a transaction can hold a chunk together with keys of the maximum
		// length.
		inline: int(min(maxInlineBytes, txn/3)),
	}
}

// tableBytes returns the target size of a table in the base level. Small tables are expensive,
// because Badger allocates 3 MiB to build the index of any table. Large tables need more memory,
// and more disk space during compactions.
func tableBytes(memTableBytes int64) int64 { return max(minTableBytes, memTableBytes/2) }

// levelBytes returns the target size of the base level, into which level 0 is compacted. It is about twice the size of a full
// level 0. With a smaller base level, each table that leaves it would overlap more tables below, which must all be rewritten.
// A larger one gains little, and needs a larger free-space reserve (docs/decisions/0044).
func levelBytes(memTableBytes int64) int64 { return memTableBytes * 48 }

// jitteredMemTableSize returns memTableBytes plus up to 50%, chosen by a hash of the owning node's
// name, so that replicas flush at different times. If owner is empty, it returns memTableBytes.
func jitteredMemTableSize(memTableBytes int64, owner string) int64 {
	if owner == "" {
		return memTableBytes
	}
	h := fnv.New64a()
	h.Write([]byte(owner)) // This never fails.
	return memTableBytes + int64(h.Sum64()%uint64(memTableBytes/memTableJitterDivisor))
}

// maxJitteredMemTableSize returns the upper bound of jitteredMemTableSize over all owners.
func maxJitteredMemTableSize(memTableBytes int64) int64 {
	return memTableBytes + memTableBytes/memTableJitterDivisor
}

// badgerOptions returns the options with which the store opens Badger.
func badgerOptions(cfg Config, logger badger.Logger) badger.Options {
	o := badger.DefaultOptions(cfg.Dir)
	// On systems with disk.OwnSync, disk.LogWatch syncs the log instead of Badger, at half the
	// cost.
	o.SyncWrites = cfg.Durability == Fsync && !disk.OwnSync
	// Badger also keeps the older versions that open snapshots need (see SetDiscardTs).
	o.NumVersionsToKeep = 1
	o.DetectConflicts = false // There is only one writer.
	o.MetricsEnabled = false
	o.Logger = logger

	o.MemTableSize = jitteredMemTableSize(cfg.MemTableBytes, cfg.Owner)
	o.NumMemtables = memTables
	o.NumLevelZeroTables = level0Tables
	if cfg.CompactsEarly {
		o.NumLevelZeroTables = 1
	}
	o.NumLevelZeroTablesStall = level0Stall
	o.NumCompactors = compactors
	o.BaseTableSize = tableBytes(cfg.MemTableBytes)
	o.BaseLevelSize = levelBytes(cfg.MemTableBytes)
	o.LevelSizeMultiplier = levelMultiplier
	o.TableSizeMultiplier = tableMultiplier
	o.MaxLevels = 7
	o.CompactL0OnClose = false
	o.LmaxCompaction = false

	// When an unpatched iterator meets an unreadable block, it silently skips the rest of the
	// table, so one flipped bit would hide megabytes. These options ensure that a block never
	// becomes unreadable as a whole: there is no compression, and Badger verifies no checksums.
	// Instead, each record has its own checksum, and the patches or the guards report corrupt blocks (see
	// corruption.go and guards.go).
	o.Compression = options.None
	o.ChecksumVerificationMode = options.NoVerification
	o.BlockSize = tableBlockBytes
	o.BloomFalsePositive = bloomFalsePositive
	o.BlockCacheSize = 0 // Uncompressed blocks are read directly from the mapped file.
	o.IndexCacheSize = 0 // Indexes are read directly from the mapped file.

	// The value log exists but stays empty, because every value is below this threshold.
	o.ValueThreshold = min(1*mib, cfg.MemTableBytes*badgerTxnPercent/100)
	o.ValueLogFileSize = 1 * mib
	o.ValueLogMaxEntries = 1 << 20
	return o
}

// badgerLogger forwards Badger's messages to the store's logger, and also passes errors to failed.
// Badger retries a failing flush forever and ignores a failing sync of its value log, so a logged
// error is the only sign of those failures.
type badgerLogger struct {
	logger *slog.Logger
	failed func(error)
}

// Errorf logs an error from Badger and passes it to failed, unless it concerns only one unreadable
// value.
func (b badgerLogger) Errorf(format string, args ...any) {
	text := strings.TrimSpace(fmt.Sprintf(format, args...))
	b.logger.Error("Badger reported an error", "text", text)
	// A flipped bit can make a value look like a pointer into the value log. Badger logs these two
	// messages and returns no bytes, so the record is treated as corrupt. Failing the store would
	// prevent the record's repair, again after every restart.
	if strings.HasPrefix(format, "Unable to read: Key: ") || strings.HasPrefix(format, "Key: ") {
		return
	}
	if strings.HasPrefix(format, "Received err: ") { // Open also returns this error, and may succeed after a repair.
		return
	}
	b.failed(fmt.Errorf("badger: %s", text))
}

func (b badgerLogger) Warningf(format string, args ...any) {
	b.logger.Warn("Badger reported a warning", "text", strings.TrimSpace(fmt.Sprintf(format, args...)))
}

// Infof logs an informational message from Badger at the debug level.
func (b badgerLogger) Infof(format string, args ...any) {
	b.logger.Debug("badger", "text", strings.TrimSpace(fmt.Sprintf(format, args...)))
}

func (b badgerLogger) Debugf(format string, args ...any) {} // Badger logs several debug messages per transaction.
