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

// The shape of the Badger database. Memory and the free-space reserve follow from these.
const (
	// memTables is how many full memtables may wait for their flush. With the memtable that is
	// being filled and the one being flushed there are at most memTables+2.
	memTables = 2
	// defaultMemTableBytes is small because a flush is a burst: it takes a processor, then the
	// disk, and writes wait meanwhile. With 32 MiB they waited for 0.3 s (docs/decisions/0002).
	defaultMemTableBytes = 8 * mib
	// memTableSpread bounds how much larger than its least size a memtable may be: by this part of
	// it. Replicas take the same writes. With equal memtables all of them would flush at the same
	// moment, and no quorum would hide it. So each owner's store has a size of its own. It is the
	// same in all lives, as logs of another size make a start slower (replayOddLogs).
	memTableSpread = 2
	// A compaction starts at level0Tables tables in level 0, each of them a flushed memtable.
	// Flushes stop at level0Stall until the compaction is done. There are so many because a
	// compaction should bring as much as the base level holds: rewriting tables costs more than all
	// other work of a write. A read pays 0.1 us per table, for its bloom filter.
	level0Tables = 20
	level0Stall  = 40
	compactors   = 2 // the least that Badger accepts

	// bloomSetting gives filters of 14 bits a key, which err once in 1,000 times. Badger takes the number of hash functions for
	// that of bits: with its default of 0.01 they err once in 27 times, so most reads would search a wrong table of level 0.
	bloomSetting = 0.0001

	levelMultiplier = 10
	tableMultiplier = 2
	// The least size of tables and of the base level, for small memtables.
	minTableBytes = 2 * mib
	minLevelBytes = 10 * mib

	// badgerTxnPercent is Badger's limit of a transaction in percent of a memtable.
	badgerTxnPercent = 15
	// Badger bounds the entries of a transaction by its bytes divided by the size of a skip list
	// node. badgerNodeBytes is that size, rounded up.
	badgerNodeBytes = 128
	// entryOverheadBytes is more than what Badger counts per entry besides key and value.
	entryOverheadBytes = 32
	// maxInlineBytes is the largest value of one entry; larger records are stored in chunks. Badger
	// would move values of 1 MiB to its value log, where it only logs a failed sync.
	maxInlineBytes = 512 << 10
)

// limits are the sizes that follow from the size of a memtable.
//
// With memtables of 8 MiB a transaction has up to 983 KiB and 7,864 entries, and a value up to 327
// KiB.
type limits struct {
	txnBytes   int64 // of one transaction, under Badger's limit
	txnEntries int
	inline     int // largest value of one entry
}

// newLimits stays below Badger's own limits by a fifth, so that no transaction is ever too large.
func newLimits(memTableBytes int64) limits {
	badgers := memTableBytes * badgerTxnPercent / 100
	txn := badgers * 8 / 10
	return limits{
		txnBytes:   txn,
		txnEntries: int(badgers / badgerNodeBytes * 8 / 10),
		// A third, so that a transaction has room for a chunk beside names of the largest size.
		inline: int(min(maxInlineBytes, txn/3)),
	}
}

// tableBytes returns the size of tables of the base level. Small tables are dear, as Badger takes 3
// MiB to build the index of any table. Large ones take memory and, for compactions, disk space.
func tableBytes(memTableBytes int64) int64 { return max(minTableBytes, memTableBytes/2) }

// levelBytes returns the size of the base level, into which level 0 is compacted. It is about what
// one compaction of level 0 brings, so half of what the compaction writes is new. With a smaller
// base level there would be one more level below, and each level rewrites all data once.
func levelBytes(memTableBytes int64) int64 { return max(minLevelBytes, memTableBytes*16) }

// spreadMemTable returns the size of the memtables in the store of an owner: memTableBytes or up to
// half more. Without an owner it is memTableBytes.
func spreadMemTable(memTableBytes int64, owner string) int64 {
	if owner == "" {
		return memTableBytes
	}
	h := fnv.New64a()
	h.Write([]byte(owner)) // never fails
	return memTableBytes + int64(h.Sum64()%uint64(memTableBytes/memTableSpread))
}

// largestMemTable returns the size below which spreadMemTable stays.
func largestMemTable(memTableBytes int64) int64 { return memTableBytes + memTableBytes/memTableSpread }

// badgerOptions sets every size of Badger.
func badgerOptions(cfg Config, logger badger.Logger) badger.Options {
	o := badger.DefaultOptions(cfg.Dir)
	// Where disk.OwnSync holds, the disk.LogWatch syncs the log instead, at half the cost.
	o.SyncWrites = cfg.Durability == Fsync && !disk.OwnSync
	// Besides the newest version Badger keeps those that open snapshots need (SetDiscardTs).
	o.NumVersionsToKeep = 1
	o.DetectConflicts = false // there is one writer
	o.MetricsEnabled = false
	o.Logger = logger

	o.MemTableSize = spreadMemTable(cfg.MemTableBytes, cfg.Owner)
	o.NumMemtables = memTables
	o.NumLevelZeroTables = level0Tables
	o.NumLevelZeroTablesStall = level0Stall
	o.NumCompactors = compactors
	o.BaseTableSize = tableBytes(cfg.MemTableBytes)
	o.BaseLevelSize = levelBytes(cfg.MemTableBytes)
	o.LevelSizeMultiplier = levelMultiplier
	o.TableSizeMultiplier = tableMultiplier
	o.MaxLevels = 7
	o.CompactL0OnClose = false
	o.LmaxCompaction = false

	// A compaction that finds a block unreadable drops the rest of the table without an error, so one
	// flipped bit would cost megabytes. So nothing here makes a block unreadable as a whole: there is
	// no compression, and Badger verifies no checksums. Each record has a checksum of its own, and
	// the mended Badger reports damaged blocks (damage.go).
	o.Compression = options.None
	o.ChecksumVerificationMode = options.NoVerification
	o.BlockSize = 4 << 10
	o.BloomFalsePositive = bloomSetting
	o.BlockCacheSize = 0 // without compression blocks are read in place from the mapped file
	o.IndexCacheSize = 0 // indices are read in place from the mapped tables

	// The value log exists but stays empty: every value is below the threshold.
	o.ValueThreshold = min(1*mib, cfg.MemTableBytes*badgerTxnPercent/100)
	o.ValueLogFileSize = 1 * mib
	o.ValueLogMaxEntries = 1 << 20
	return o
}

// badgerLogger passes Badger's messages on to the log, and its errors also to failed. Badger
// retries a failing flush for ever and ignores a failing sync of its value log: an error message is
// the only sign.
type badgerLogger struct {
	logger *slog.Logger
	failed func(error)
}

func (b badgerLogger) Errorf(format string, args ...any) {
	text := strings.TrimSpace(fmt.Sprintf(format, args...))
	b.logger.Error("Badger reported an error", "text", text)
	// A flipped bit can mark a value as one in the value log. Badger reports that twice and returns no
	// bytes, so the record counts as corrupt. Failing the store would prevent its repair, in each life.
	if strings.HasPrefix(format, "Unable to read: Key: ") || strings.HasPrefix(format, "Key: ") {
		return
	}
	b.failed(fmt.Errorf("badger: %s", text))
}

func (b badgerLogger) Warningf(format string, args ...any) {
	b.logger.Warn("Badger reported a warning", "text", strings.TrimSpace(fmt.Sprintf(format, args...)))
}

func (b badgerLogger) Infof(format string, args ...any) {
	b.logger.Debug("badger", "text", strings.TrimSpace(fmt.Sprintf(format, args...)))
}

func (b badgerLogger) Debugf(format string, args ...any) {} // several per transaction
