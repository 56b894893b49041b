package engine

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/dgraph-io/badger/v4"

	"cartwheel/internal/base/fsync"
	"cartwheel/storage/internal/guard"
	"cartwheel/storage/internal/lsm"
	"cartwheel/storage/internal/salvage"
)

// An ingestion writes entries straight into the last level (docs/design/repair.md#copying-a-partition). The entries get the
// highest version that is already in a table:
//
//   - With a higher version, the next start would take the logs for flushed, and delete them.
//   - With a lower version, the delete markers of an earlier ownership would hide the entries.
//
// A key is left out if it has a value, or a delete marker with at least that version. A key that is
// written while the tables are being built hides its entry, so the writer must ask for HiddenKeys.
//
// An ingested value can lie below an older delete marker, which is harmless: reads and compactions
// choose by version, and only a marker must never lie below an older value.

const (
	// maxRewriteFactor limits the existing tables that an ingestion rewrites, as a multiple of its own
	// size. Beyond it, ordinary writes cost less.
	maxRewriteFactor = 8
	// maxCompactionWait is enough for a compaction of level 0 on a cloud disk.
	maxCompactionWait      = 10 * time.Second
	compactionPollInterval = 10 * time.Millisecond
)

// ErrNotIngested means that an ingestion has changed nothing, and that ordinary writes may still succeed.
var ErrNotIngested = errors.New("storage: the records cannot be stored as a table")

// An Ingestion holds tables that are durable, but not part of the database until Install.
type Ingestion struct {
	e *Engine

	prefix   []byte
	keys     [][]byte
	snapshot uint64 // held until Close, so that compactions keep the markers that hide entries
	bytes    int64

	// IsLeftOut says for each key whether the tables lack it.
	IsLeftOut []bool

	// turn is held during Install and Close, because a caller that stops waiting for a hung disk may
	// call Close at any time. A wait for a mutex would stop the clock of a test in virtual time.
	turn         chan struct{}
	tables       lsm.Ingestion // nil after Close
	grew         func(int64)   // see StartCompaction
	releaseSpace func()
}

// CanIngest reports whether this build supports Ingest.
func (e *Engine) CanIngest() bool {
	_, ok := any(e.db).(lsm.IngestingDB)
	return ok
}

// Ingest writes entries into new tables. The keys must be sorted, and start with prefix. Ingest may
// be called concurrently with the writer. The caller must close the result.
//
// Any error other than ErrNotIngested and ErrClosed means that the disk has failed a write.
func (e *Engine) Ingest(ctx context.Context, prefix []byte, keys, values [][]byte) (*Ingestion, error) {
	db, ok := any(e.db).(lsm.IngestingDB)
	if !ok {
		return nil, ErrNotIngested
	}

	in := &Ingestion{
		e: e, prefix: prefix, keys: keys, IsLeftOut: make([]bool, len(keys)),
		turn: make(chan struct{}, 1), releaseSpace: func() {},
	}
	for i := range keys {
		in.bytes += int64(len(keys[i]) + len(values[i]) + lsm.EntryOverheadBytes)
	}

	var err error
	if in.snapshot, err = e.Snapshots.Acquire(); err != nil {
		return nil, err
	}

	if err := in.writeTables(ctx, db, values); err != nil {
		if closeErr := in.Close(); closeErr != nil {
			return nil, closeErr
		}
		return nil, err
	}
	return in, nil
}

func (in *Ingestion) writeTables(ctx context.Context, db lsm.IngestingDB, values [][]byte) error {
	e := in.e

	// A table that reached into the reserve would make the store read-only, even if it were never installed.
	if space, isKnown := e.MeasureOrFail(); !isKnown || in.bytes > space.BudgetFor(ClassValue) {
		return ErrNotIngested
	}

	// A new database has no table, and Badger cannot store the version 0.
	if db.FlushedVersion() == 0 && !e.FlushMemTable() {
		return ErrNotIngested
	}

	if in.tables = in.reserveKeys(ctx, db); in.tables == nil {
		return ErrNotIngested
	}
	overlap := in.tables.OverlapBytes()
	if overlap > max(maxRewriteFactor*in.bytes, lsm.TableBytes(e.MemTableBytes)) {
		return ErrNotIngested
	}

	version, err := in.chooseVersion(db)
	if err != nil {
		return err
	}

	var newKeys, newValues [][]byte
	for i, isLeftOut := range in.IsLeftOut {
		if !isLeftOut {
			newKeys = append(newKeys, in.keys[i])
			newValues = append(newValues, values[i])
		}
	}
	if len(newKeys) == 0 {
		return ErrNotIngested
	}

	events := badgerEvents{e: e}
	grew, releaseSpace, hasSpace := events.StartCompaction(overlap + in.bytes)
	if !hasSpace {
		return ErrNotIngested
	}
	in.grew, in.releaseSpace = grew, releaseSpace

	isReadable, err := in.tables.Write(newKeys, newValues, version, grew)
	if isReadable && err == nil {
		err = fsync.Path(e.Dir)
	}

	switch {
	case !isReadable, err != nil && events.DiskFull(err):
		return ErrNotIngested
	case err != nil:
		return fmt.Errorf("write a table of copied records: %w", err)
	}
	return nil
}

// chooseVersion returns the version of the new entries, and sets IsLeftOut. An error wraps
// ErrNotIngested.
func (in *Ingestion) chooseVersion(db lsm.IngestingDB) (uint64, error) {
	markerVersions := make([]uint64, len(in.keys))
	err := in.visitNewestEntries(0, in.snapshot, func(i int, item *badger.Item) {
		if item.IsDeletedOrExpired() {
			markerVersions[i] = item.Version()
		} else {
			in.IsLeftOut[i] = true
		}
	})
	if err != nil {
		return 0, err
	}

	// A marker that a compaction has dropped before the search was flushed by then. The version
	// therefore exceeds that of the deleted value, which a cache may still have.
	version := min(db.FlushedVersion(), in.snapshot)
	if version == 0 {
		return 0, ErrNotIngested // The wait for the first flush has ended early.
	}

	for i, marker := range markerVersions {
		if marker >= version {
			in.IsLeftOut[i] = true
			in.e.patched.FlushSoon() // The memtable may have the markers of many more keys that will be copied.
		}
	}
	return version, nil
}

// reserveKeys waits until no compaction is using the range of the keys, and reserves that range. It
// returns nil if the wait is too long, or if ctx is done.
func (in *Ingestion) reserveKeys(ctx context.Context, db lsm.IngestingDB) lsm.Ingestion {
	ctx, cancel := context.WithTimeout(ctx, maxCompactionWait)
	defer cancel()

	first, last := in.keys[0], in.keys[len(in.keys)-1]
	for {
		if tables := db.StartIngestion(first, last); tables != nil {
			return tables
		}
		if ctx.Err() != nil || !in.e.Sleep(compactionPollInterval) {
			return nil
		}
	}
}

// visitNewestEntries calls visit for each key that has a value or a delete marker with a version above
// since and at most upto. visit receives the key's position and its newest such entry. An error wraps
// ErrNotIngested.
func (in *Ingestion) visitNewestEntries(since, upto uint64, visit func(i int, item *badger.Item)) (err error) {
	defer func() {
		if p := recover(); p != nil { // See RecoverRead.
			err = fmt.Errorf("%w: %w", ErrNotIngested, PanicError(p))
		}
	}()

	options := badger.IteratorOptions{Prefix: in.prefix, AllVersions: true, SinceTs: since}
	it := &Iterator{in.e, guard.Iterator{Iterator: in.e.At(upto).txn.NewIterator(options)}}
	defer it.Close()

	i := 0
	for it.Seek(in.keys[0]); it.Valid() && i < len(in.keys); {
		switch order := bytes.Compare(it.Item().Key(), in.keys[i]); {
		case order < 0:
			it.Next()
		case order > 0:
			i++
		default:
			visit(i, it.Item().item)
			i++
		}
	}
	return nil
}

// Bytes returns an upper bound on the space that the new entries take.
func (in *Ingestion) Bytes() int64 { return in.bytes }

// HiddenKeys returns the positions of the keys that have been written or deleted since Ingest began.
// The result holds until the next commit of a record. An error wraps ErrNotIngested.
func (in *Ingestion) HiddenKeys() (hidden []int, err error) {
	err = in.e.View(func(latest Snapshot) error {
		return in.visitNewestEntries(in.snapshot, latest.txn.ReadTs(), func(i int, _ *badger.Item) {
			hidden = append(hidden, i)
		})
	})
	return hidden, err
}

// Install makes the tables a durable part of the database. Only the writer may call it. It returns
// ErrNotIngested after Close. After any other error, the next start may or may not find the tables.
//
// The entries appear in every snapshot that has not created its iterator yet, even in an older one.
//
// Install adds entries to w, which the caller must commit. One of them reveals a MANIFEST from before the ingestion.
func (in *Ingestion) Install(w *Batch) error {
	in.turn <- struct{}{}
	defer func() { <-in.turn }()

	if in.tables == nil {
		return ErrNotIngested
	}

	// A power failure must not keep the tables and lose an earlier commit, such as their index entries.
	if err := in.e.SyncAll(); err != nil {
		return err
	}

	// Unlike the output of a compaction, the new entries replace nothing that will be deleted.
	in.grew(-in.bytes)

	var table uint64
	err := in.e.addData(in.bytes, func() (err error) {
		table, err = in.tables.Install(salvage.CommitNote(in.e.LastCommitTS))
		return err
	})
	if err != nil {
		return fmt.Errorf("install a table of copied records: %w", err)
	}

	if err := w.forgetFreedBytes(in.tables.FreedBytes()); err != nil {
		return err
	}
	return w.PutMetadata(salvage.IngestedTableKey, table)
}

// Close deletes the tables unless they have been installed. It must be called exactly once. An error
// means that the disk has failed.
func (in *Ingestion) Close() error {
	in.turn <- struct{}{}
	defer func() { <-in.turn }()
	defer in.e.Snapshots.Release(in.snapshot)
	defer in.releaseSpace()

	tables := in.tables
	if in.tables = nil; tables == nil {
		return nil
	}
	if err := tables.Close(); err != nil {
		return fmt.Errorf("delete unused tables: %w", err)
	}
	return nil
}
