package storage

import (
	"slices"
	"time"

	"cartwheel/internal/model/register"
	"cartwheel/storage/internal/codec"
	"cartwheel/storage/internal/derived"
	"cartwheel/storage/internal/engine"
	"cartwheel/vclock"
)

// Package storage/internal/derived defines and describes the types of the secondary indexes and change logs.
type (
	IndexID       = derived.IndexID       // identifies an index, and must always stand for the same rule for computing entries
	IndexEntry    = derived.IndexEntry    // one entry of an index
	IndexEntries  = derived.Entries       // a stream of entries, or nil
	Indexer       = derived.Indexer       // defines the indexes of a store
	IndexState    = derived.IndexState    // the progress of an index's build
	ChangeLogRule = derived.ChangeLogRule // defines the change logs of a store
	ChangeLog     = derived.ChangeLog     // the state of a change log
	LoggedChange  = derived.LoggedChange  // one entry of a change log
	DueEntries    = derived.DueEntries    // selects entries of an index of expiry times
	BucketWatch   = derived.BucketWatch   // waits for the next entry of one bucket in a change log
)

var (
	ErrNotWritten    = derived.ErrNotWritten    // the disk is full or unresponsive, or the store has failed or is closing
	ErrPaused        = derived.ErrPaused        // the case of ErrNotWritten in which background work must wait for disk space
	ErrIndexNotReady = derived.ErrIndexNotReady // the index does not exist, or may lack entries
	ErrNoChangeLog   = derived.ErrNoChangeLog   // the log does not exist, or was replaced or trimmed during the read
)

// ResetDerived discards all indexes and change logs, because the store may have lost writes. They stop being usable at
// once, and stay unusable after a crash. ResetDerived may be called from any goroutine, also from an observer.
func (s *Store) ResetDerived() { s.derived.ResetDerived() }

// SyncDerived waits until the store has applied all earlier calls of SetIndexer, SetChangeLogs and ResetDerived. The next
// write would apply them too. The only error is ErrNotWritten.
func (s *Store) SyncDerived() error { return s.derived.SyncDerived() }

// SetIndexer sets the indexes that the store maintains, from the next batch on. It does not block. An index that the
// indexer lacks is discarded, so a caller that wants to keep the indexes of the previous process must call SetIndexer
// before the first write. A new index must be built with [Store.AddIndexEntries], unless the store has no records.
func (s *Store) SetIndexer(indexer Indexer) { s.derived.SetIndexer(indexer) }

// IndexState returns the state of an index. ok is false if the store does not maintain the index yet.
func (s *Store) IndexState(id IndexID) (state IndexState, ok bool) { return s.derived.IndexState(id) }

// AddIndexEntries is one step of a build. It durably adds entries to an index, and then advances the index from the state
// from to the state to. The caller must have read from with [Store.IndexState] before it read the records. If the build
// has started again since then, AddIndexEntries does nothing. The error is ErrNotWritten or ErrPaused.
func (s *Store) AddIndexEntries(id IndexID, from IndexState, keys []string, to IndexState) error {
	return s.derived.AddIndexEntries(id, from, keys, to)
}

// DeleteUnusedIndexes deletes the entries of the indexes that the store no longer maintains. It calls wait with the number
// of entries before each step, and stops at wait's first error. After ErrPaused, a later call continues the work.
func (s *Store) DeleteUnusedIndexes(wait func(entries int) error) error {
	return s.derived.DeleteUnusedIndexes(wait)
}

// ScanIndex visits, in ascending order, the entries of an index whose keys start with prefix and are at least prefix+from.
// visit receives the key without the prefix, which is valid only during the call, and returns false to stop. The scan uses
// one snapshot, so it should end within seconds.
//
// The error is ErrClosed, or ErrIndexNotReady unless the index was ready during the whole scan. The caller must then
// discard what it has visited.
func (s *Store) ScanIndex(id IndexID, prefix, from string, visit func(key []byte, records IndexReader) bool) error {
	return s.derived.ScanIndex(id, prefix, from, func(key []byte, txn engine.Snapshot) bool { return visit(key, IndexReader{s, txn}) })
}

// SetChangeLogs sets the logs that the store writes, from the next batch on. It does not block. A log that the rule lacks
// is discarded, so a caller that wants to keep the logs of the previous process must call SetChangeLogs before the first
// write. rule may be nil.
func (s *Store) SetChangeLogs(rule ChangeLogRule) { s.derived.SetChangeLogs(rule) }

// ChangeLog returns the state of a scope's log, and a channel that is closed when that state changes. ok is false if
// there is no usable log.
func (s *Store) ChangeLog(scope string) (state ChangeLog, changed <-chan struct{}, ok bool) {
	return s.derived.ChangeLog(scope)
}

// WatchBucket is like [Store.ChangeLog], but returns a watch that ignores trims and the entries of
// other buckets. If ok is true, the caller must stop the watch.
func (s *Store) WatchBucket(scope, bucket string) (state ChangeLog, watch *BucketWatch, ok bool) {
	return s.derived.WatchBucket(scope, bucket)
}

// ReadChanges visits the entries of a scope's log that have at least the sequence number from, in order, until visit
// returns false. log must come from [Store.ChangeLog], and the entries end at log.End.
//
// The error is ErrClosed or ErrNoChangeLog. Entries may then have been missing, and the caller must discard what it has
// visited.
func (s *Store) ReadChanges(scope string, log ChangeLog, from uint64, visit func(LoggedChange) bool) error {
	return s.derived.ReadChanges(scope, log, from, visit)
}

// TrimChangeLog deletes the oldest entries of a scope's log while they are older than before, or while the log is larger
// than maxBytes. It deletes a limited number, and reports whether it should be called again. The error is ErrClosed or
// ErrNotWritten.
func (s *Store) TrimChangeLog(scope string, before time.Time, maxBytes int64) (more bool, err error) {
	return s.derived.TrimChangeLog(scope, before, maxBytes)
}

// ReplaceChangeLog discards a scope's log, if there is one, and starts a log with a new ID. The only error is ErrNotWritten.
func (s *Store) ReplaceChangeLog(scope string) error { return s.derived.ReplaceChangeLog(scope) }

// LoggedExpiry is the version of the entries that [Store.LogExpiries] adds to a change log.
const LoggedExpiry = derived.LoggedExpiry

// LogExpiries durably moves entries from an index of expiry times, which need not be ready, to the change logs of their
// records. It moves a limited number. If it should be called again, resumeAt is the next due.From, and otherwise it is "".
// The error is ErrClosed or ErrNotWritten.
func (s *Store) LogExpiries(due DueEntries) (resumeAt string, err error) {
	return s.derived.LogExpiries(due)
}

// DeleteUnusedChangeLogs is like [Store.DeleteUnusedIndexes], for the logs that were ended or replaced.
func (s *Store) DeleteUnusedChangeLogs(wait func(entries int) error) error {
	return s.derived.DeleteUnusedChangeLogs(wait)
}

// HasKeptChanges reports whether a log certainly still has all entries of a bucket that follow the sequence number after,
// although that number is below the log's horizon. log must come from [Store.ChangeLog].
func (s *Store) HasKeptChanges(scope string, log ChangeLog, bucket string, after uint64) bool {
	return s.derived.HasKeptChanges(scope, log, bucket, after)
}

// IndexReader reads the records that index entries point to. It is valid only during [Store.ScanIndex].
type IndexReader struct {
	s   *Store
	txn engine.Snapshot
}

// Get returns the object of a local record, which is at least as new as the entry. Unlike [Store.Get], it does not add
// the record to the cache. The object must not be modified. The errors are those of [Store.Get].
func (r IndexReader) Get(k Key) (vclock.Object, error) {
	st := r.s.readCached(k)
	if st.size == 0 {
		st = r.s.readRecord(r.txn, k, waitTurn)
		r.s.reportIfCorrupt(k, st)
	}
	return st.record.Object, st.err
}

// IsUnchanged reports whether a local record still has a version that Version has returned, or the digest that it had then.
func (r IndexReader) IsUnchanged(k Key, version, digest uint64) bool {
	// The cache is at least as new as the snapshot. It comes first, because the database copies a record to return its version.
	var buf [128]byte // large enough for most keys
	if cached := r.s.cache.getDigest(codec.RecordKeyspace.AppendKey(buf[:0], k)); cached != 0 && cached == digest {
		return true
	}
	return version != 0 && version == r.Version(k)
}

// Version returns a number that changes with every write of a local record, without decoding the record. The result of Get
// is at least as new as that version. Version returns 0 if the record is missing or corrupt, which Get then reports.
func (r IndexReader) Version(k Key) uint64 {
	item, err := r.txn.LookUp(codec.RecordKey(k))
	if err != nil {
		return 0
	}
	return item.Version()
}

// DeletedRegister is the bit that [LoggedVersion] sets for a linearizable key without a value.
const DeletedRegister uint64 = 1 << 63

// LoggedVersion returns the number by which a change log identifies the state o of a record. For an ordinary object it is
// the digest. For a linearizable key it is the version of the last write or delete, so that promises and repeated
// proposals are not changes. It is 0 for a missing object.
func LoggedVersion(o vclock.Object) uint64 {
	if !register.Is(o) {
		return objectDigest(o)
	}
	state, err := register.ValueOf(o)
	switch {
	case err != nil:
		return objectDigest(o)
	case state.Value == nil && state.Version != 0:
		return state.Version | DeletedRegister
	}
	return state.Version
}

// nameToLog returns the name of the changed record number i, or "" if the record belongs in no change log.
func (b *batch) nameToLog(i int) string {
	if r := b.dirty[i]; r.logsHint || r.key.Hint == "" && r.mustLog {
		return r.key.Name
	}
	return ""
}

// versionToLog returns the version with which the change of record i is logged. ok is false if the change is not logged.
func (b *batch) versionToLog(i int) (version uint64, ok bool) {
	r := b.dirty[i]
	if r.logsHint {
		return 0, true
	}

	before, after := r.before.record.Object, r.record.Object
	if r.before.err != nil {
		return LoggedVersion(after), true
	}
	// The delete was logged when the tombstone was written.
	if after.Missing() && !slices.ContainsFunc(before.Siblings, func(s vclock.Sibling) bool { return !s.Deleted }) {
		return 0, false
	}
	if version = LoggedVersion(after); version != LoggedVersion(before) {
		return version, true
	}
	// After a rollback, a round can replace a value without changing the version. Readers would skip that version, so log 0.
	return 0, register.Is(after) && len(before.Siblings) > 0 && !after.Siblings[0].Deleted && after.Siblings[0].Time != before.Siblings[0].Time
}
