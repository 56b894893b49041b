package storage

import (
	"sync/atomic"
	"time"

	"cartwheel/storage/internal/engine"
)

// Stats holds the store's counters since Open, and its current state.
type Stats struct {
	Gets, Puts, Merges, Drops int64 // operations that the store has processed
	Ingested                  int64 // the merges that Ingest stored as tables

	Replays         int64 // retried puts whose request id was known, which got no new dot
	UnchangedMerges int64 // merges that changed nothing and needed no write
	Refused         int64 // puts that exceeded a size or sibling limit
	Busy            int64 // operations rejected with ErrBusy by the queue
	Corrupt         int64 // times that corruption was found
	Conflicts       int64 // merges that found two values with the same dot
	HintsRefused    int64 // puts and merges of hints that exceeded the hint space

	LastSiblingRefusal time.Time // when a put last exceeded the sibling limit; zero if none has
	MaxClockEntries    int64     // the actors and request markers in the largest clock that was written

	Lookups    int64         // database reads by gets and writes after a cache miss
	LookupTime time.Duration // their total duration
	// SlowLookupTime is the part of LookupTime from the lookups that have probably waited for the disk.
	SlowLookupTime time.Duration

	StubWrites    int64 // writes that used a stub instead of a lookup
	StubEvictions int64 // stubs that were evicted to make room for others

	Batches      int64         // groups of operations that became durable together
	Transactions int64         // Badger transactions, which roughly equals the syncs
	CommitTime   time.Duration // their total duration

	HintCount int64 // hints stored for all owners
	HintBytes int64 // their size, as limited by Config.MaxHintBytes

	QueueOps        int   // operations waiting or being committed
	QueueBytes      int64 // their size
	LargeQueueBytes int64 // the part of QueueBytes that Config.MaxLargeQueueBytes limits

	TableBytes int64 // size of the table files; up to a second old
	BlobBytes  int64 // size of the blob files that are in use
	DataBytes  int64 // TableBytes and BlobBytes, plus the recent writes that are only in the write-ahead log
	FreeBytes  int64 // free space of the file system; -1 if unknown
	FloorBytes int64 // the free-space reserve: with less free space the store is in read-only mode
	// RecoveryBytes is how much of the reserve is left for recovering partitions (Merge.Recovery).
	RecoveryBytes int64
	Fenced        bool // the store has failed, hangs or is in read-only mode
	Hung          bool // see Store.Hung

	Reclaims   int64 // completed rounds of reclaiming disk space
	Reclaiming bool  // whether such a round is running
}

type counters struct {
	gets, puts, merges, drops, ingested                   atomic.Int64
	replays, unchanged, refused, busy, corrupt, conflicts atomic.Int64
	batches, lookups, stubWrites, maxClockEntries         atomic.Int64
	lookupTime, slowLookupTime                            atomic.Int64 // nanoseconds
	lastSiblingRefusal                                    atomic.Value // a time.Time
}

// A read has probably waited for the disk if it takes longer than slowRead plus slowPerByte for each byte.
const (
	slowRead    = 150 * time.Microsecond
	slowPerByte = 2 * time.Nanosecond
)

// recordLookup counts a database read that began at start.
func (c *counters) recordLookup(start time.Time, bytes int) {
	elapsed := time.Since(start)
	c.lookups.Add(1)
	c.lookupTime.Add(int64(elapsed))
	if elapsed > slowRead+slowPerByte*time.Duration(bytes) {
		c.slowLookupTime.Add(int64(elapsed))
	}
}

// Stats returns the current statistics, which are not an atomic snapshot. It blocks only to ask the
// file system for its free space, which it does not do during a hang.
func (s *Store) Stats() Stats {
	st := Stats{
		Gets: s.stats.gets.Load(), Puts: s.stats.puts.Load(),
		Merges: s.stats.merges.Load(), Drops: s.stats.drops.Load(), Ingested: s.stats.ingested.Load(),
		Replays: s.stats.replays.Load(), UnchangedMerges: s.stats.unchanged.Load(), Refused: s.stats.refused.Load(),
		Busy: s.stats.busy.Load(), Corrupt: s.stats.corrupt.Load(), Conflicts: s.stats.conflicts.Load(),
		Batches: s.stats.batches.Load(), Transactions: s.db.Transactions.Load(),
		HintsRefused: s.hints.refused.Load(), CommitTime: time.Duration(s.db.CommitNanos.Load()),
		Lookups: s.stats.lookups.Load(), LookupTime: time.Duration(s.stats.lookupTime.Load()),
		TableBytes: s.db.TableBytes.Load(), FreeBytes: -1, Fenced: s.Fenced() != nil, Hung: s.Hung() != nil,
	}
	for _, h := range s.Hints() {
		st.HintCount += h.Count
		st.HintBytes += h.Bytes
	}
	st.Reclaims, st.Reclaiming = s.db.Reclaims.Load(), s.db.Reclaiming.Load()
	st.LastSiblingRefusal, _ = s.stats.lastSiblingRefusal.Load().(time.Time)
	st.SlowLookupTime = time.Duration(s.stats.slowLookupTime.Load())
	st.MaxClockEntries = s.stats.maxClockEntries.Load()
	st.StubWrites, st.StubEvictions = s.stats.stubWrites.Load(), s.cache.evictedStubs.Load()
	st.QueueOps, st.QueueBytes, st.LargeQueueBytes = s.queue.size()
	d, err := s.db.UnmeasuredDisk(), s.Hung()
	if err == nil {
		d, err = s.db.MeasureDisk()
	}
	st.BlobBytes = s.blobs.Bytes.Load()
	st.DataBytes = d.Data + st.BlobBytes
	if st.FloorBytes = d.Reserve(); err == nil {
		st.FreeBytes = d.Free
		st.RecoveryBytes = max(0, min(d.Free, d.Reserve())-engine.MinFreeFor(engine.ClassRecovery, d.Data, d.MemTable))
	}
	return st
}
