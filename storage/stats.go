package storage

import (
	"sync/atomic"
	"time"
)

// Stats are counters since Open and the present state.
type Stats struct {
	Gets, Puts, Merges, Drops int64 // operations that reached the database, without refused ones

	Replays         int64 // puts whose request id was known: nothing was minted
	UnchangedMerges int64 // merges that brought nothing new: nothing was written
	Refused         int64 // puts over a limit of size or siblings
	Busy            int64 // operations refused because the queue was full
	Corrupt         int64 // times a corrupt record was met
	Conflicts       int64 // merges that met two values under one dot
	HintsRefused    int64 // puts and merges of hints that there was no room for

	Lookups    int64         // records that a get or a write read from the database, as the cache did not have them
	LookupTime time.Duration // that they took

	Batches      int64         // groups of operations that became durable together
	Transactions int64         // syncs, in effect
	CommitTime   time.Duration // that they took

	HintCount int64 // hints stored for all owners
	HintBytes int64 // what they take, see Config.MaxHintBytes

	QueueOps   int   // operations waiting or being committed
	QueueBytes int64 // their size

	TableBytes int64 // of the tables on disk, without logs; up to a second old
	DataBytes  int64 // TableBytes plus the recent writes that are only in the write-ahead log
	FreeBytes  int64 // of the file system; -1 if it cannot be known
	FloorBytes int64 // the free-space reserve: with less free space the store is in read-only mode
	// RecoveryBytes is how much of the reserve is left for recovering partitions (Merge.Recovery).
	RecoveryBytes int64
	Fenced        bool // the store has failed or is in read-only mode

	Reclaims   int64 // rounds that brought space back
	Reclaiming bool  // one is under way
}

type counters struct {
	gets, puts, merges, drops                             atomic.Int64
	replays, unchanged, refused, busy, corrupt, conflicts atomic.Int64
	batches, transactions, hintsRefused, reclaims         atomic.Int64
	lookups                                               atomic.Int64
	commitTime, lookupTime                                atomic.Int64 // nanoseconds
}

// lookedUp counts a read of the database, and returns how long it took.
func (c *counters) lookedUp(began time.Time) time.Duration {
	took := time.Since(began)
	c.lookups.Add(1)
	c.lookupTime.Add(int64(took))
	return took
}

// Stats returns the counters; they are not one snapshot. It blocks only to ask the disk for its
// free space.
func (s *Store) Stats() Stats {
	st := Stats{
		Gets: s.stats.gets.Load(), Puts: s.stats.puts.Load(),
		Merges: s.stats.merges.Load(), Drops: s.stats.drops.Load(),
		Replays: s.stats.replays.Load(), UnchangedMerges: s.stats.unchanged.Load(), Refused: s.stats.refused.Load(),
		Busy: s.stats.busy.Load(), Corrupt: s.stats.corrupt.Load(), Conflicts: s.stats.conflicts.Load(),
		Batches: s.stats.batches.Load(), Transactions: s.stats.transactions.Load(),
		HintsRefused: s.stats.hintsRefused.Load(), CommitTime: time.Duration(s.stats.commitTime.Load()),
		Lookups: s.stats.lookups.Load(), LookupTime: time.Duration(s.stats.lookupTime.Load()),
		TableBytes: s.tables.Load(), FreeBytes: -1, Fenced: s.Fenced() != nil,
	}
	for _, h := range s.Hints() {
		st.HintCount += h.Count
		st.HintBytes += h.Bytes
	}
	st.Reclaims, st.Reclaiming = s.stats.reclaims.Load(), s.reclaiming.Load()
	st.QueueOps, st.QueueBytes = s.queue.load()
	d, err := s.measureDisk()
	st.DataBytes = d.data
	if st.FloorBytes = d.reserve(); err == nil {
		st.FreeBytes = d.free
		st.RecoveryBytes = max(0, min(d.free, d.reserve())-minFreeFor(classRecovery, d.data, d.memTable))
	}
	return st
}
