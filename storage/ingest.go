package storage

import (
	"context"
	"errors"
	"fmt"

	"cartwheel/internal/model/register"
	"cartwheel/storage/internal/codec"
	"cartwheel/storage/internal/derived"
	"cartwheel/storage/internal/engine"
	"cartwheel/vclock"
)

// A merge writes its record to the log, to level 0, and to every further level. A node that copies a
// whole partition therefore ingests the records, which writes them once:
//
//	the caller's goroutine   encodes the records, and writes their table     ingest.go
//	the committer            finds the keys that were written meanwhile      ingest_batch.go
//	the batch writer         installs the table, and tells the observers     ingest_batch.go
//
// Ingesting is only a shortcut for merging into a missing record. Whatever it does not store, for
// whatever reason, goes back to the caller.

const (
	// maxIngestions lets one caller encode while another waits for the disk. More would only take memory.
	maxIngestions = 2
	// Other writes wait while the observers hear of a table's records, and while its index entries are
	// committed. These limits keep that wait to some tens of milliseconds.
	maxIngestedRecords      = 1 << 16
	maxIngestedIndexEntries = 1 << 14
)

// Copy is an object that another replica has for a key.
type Copy struct {
	Name     string
	Object   vclock.Object // must not be modified
	Unlogged bool          // see Merge.Unlogged
}

// CanIngest reports whether [Store.Ingest] is worth trying. It needs the Badger patches, and a store
// that accepts writes and has found no corrupt block, which could hide a record.
func (s *Store) CanIngest() bool {
	return s.db.CanIngest() && s.Fenced() == nil && !s.corruptBlocks.found.Load()
}

// Ingest stores the copies of a partition's keys that have no local record, far more cheaply than
// Merge. The copies must be in ascending order of name. Ingest blocks until those records are synced
// to disk and reported to the observers. ctx only ends a wait for a compaction.
//
// It returns the other copies, which the caller must merge. Among those are large objects, objects with
// very many index entries, linearizable keys, and all copies if they are too few for a table or the
// disk is nearly full.
// After an error, any of the copies may have been stored.
func (s *Store) Ingest(ctx context.Context, partition uint16, copies []Copy) (rest []Copy, err error) {
	for i := 1; i < len(copies); i++ {
		if copies[i-1].Name >= copies[i].Name {
			return nil, errors.New("storage: the copies are not in ascending order of name")
		}
	}

	s.ingestSem <- struct{}{}
	defer func() { <-s.ingestSem }()

	for len(copies) > 0 {
		if !s.CanIngest() {
			return append(rest, copies...), nil
		}

		in := &ingestion{partition: partition, indexer: s.derived.LatestIndexer()}
		var unfit []Copy
		unfit, copies = s.takeCopies(in, copies)
		rest = append(rest, unfit...)

		isInstalled, err := s.ingestRecords(ctx, in)
		if err != nil {
			return nil, err
		}

		for _, r := range in.records {
			if !isInstalled || r.isSkipped {
				rest = append(rest, r.Copy)
			}
		}
	}
	return rest, nil
}

// An ingestion is a series of records that are installed together.
type ingestion struct {
	partition uint16
	records   []ingestedRecord
	indexer   Indexer // the indexer that computed the records' entries; may be nil
	bytes     int64   // the size of the records
	tables    *engine.Ingestion
}

type ingestedRecord struct {
	Copy
	digest       uint64
	indexEntries []IndexEntry
	indexBytes   int64 // the size of those entries
	isSkipped    bool  // the key has a newer entry, so the copy must be merged
}

// listIndexEntries sets the entries of r, and reports whether they fit into maxBytes. indexer may be nil.
func (r *ingestedRecord) listIndexEntries(indexer Indexer, maxBytes int64) (fits bool) {
	var entries IndexEntries
	if indexer != nil {
		entries = indexer.Entries(r.Name, r.Object)
	}

	r.indexEntries, r.indexBytes, fits = derived.ListEntries(entries, maxBytes)
	return fits
}

// takeCopies adds the leading copies to in, until it is full. It returns those among them that cannot
// be ingested, and the copies that it has not reached.
func (s *Store) takeCopies(in *ingestion, copies []Copy) (unfit, remaining []Copy) {
	in.records = make([]ingestedRecord, 0, min(len(copies), maxIngestedRecords))
	indexEntries := 0
	var derivedBytes int64

	for i, c := range copies {
		// Level 0 may be unable to compact until the ingestion ends, so the index entries and log
		// entries must not fill that level.
		fillsMemTable := derivedBytes >= s.cfg.MemTableBytes
		if len(in.records) == maxIngestedRecords || indexEntries >= maxIngestedIndexEntries || fillsMemTable {
			return unfit, copies[i:]
		}

		size := batchBytes(Key{Name: c.Name}, c.Object)
		r := ingestedRecord{Copy: c}
		if !s.fitsTable(c, size) || !r.listIndexEntries(in.indexer, s.db.Limits.TxnBytes) {
			unfit = append(unfit, c)
			continue
		}

		r.digest = c.Object.Digest()
		in.records = append(in.records, r)
		in.bytes += size
		indexEntries += len(r.indexEntries)
		derivedBytes += r.indexBytes
		if !c.Unlogged {
			derivedBytes += int64(len(c.Name))
		}
	}
	return unfit, nil
}

// fitsTable reports whether merging c into a missing record would do no more than store c's object in
// one database entry. size is the result of batchBytes.
func (s *Store) fitsTable(c Copy, size int64) bool {
	hasValidName := c.Name != "" && len(c.Name) <= codec.MaxNameBytes
	needsBlobFile := s.cfg.MinBlobBytes > 0 && size >= s.cfg.MinBlobBytes
	needsChunks := size > int64(s.db.Limits.Inline)
	isOrdinary := !c.Object.Missing() && !register.Is(c.Object) && c.Object.Conflicts() == 0

	return hasValidName && isOrdinary && !needsBlobFile && !needsChunks
}

// ingestRecords writes and installs the tables of in, and reports whether they were installed.
func (s *Store) ingestRecords(ctx context.Context, in *ingestion) (isInstalled bool, err error) {
	if in.bytes < s.cfg.MinIngestBytes {
		return false, nil
	}

	prefix := codec.RecordKeyspace.AppendPartitionPrefix(nil, "", in.partition)
	keys, values := in.encode()
	in.tables, err = s.db.Ingest(ctx, prefix, keys, values)
	switch {
	case errors.Is(err, engine.ErrNotIngested):
		return false, nil
	case errors.Is(err, ErrClosed):
		return false, err
	case err != nil:
		return false, s.failIngestion(err)
	}

	for i := range in.records {
		in.records[i].isSkipped = in.tables.IsLeftOut[i]
	}

	if s.cfg.BeforeInstall != nil {
		s.cfg.BeforeInstall()
	}

	done := make(chan error, 1)
	s.submit(&op{kind: opIngest, ingestion: in, size: opOverheadBytes, doneMerge: func(err error) { done <- err }})
	err = <-done

	if closeErr := in.tables.Close(); closeErr != nil {
		return false, s.failIngestion(closeErr)
	}
	if errors.Is(err, engine.ErrNotIngested) || errors.Is(err, ErrBusy) {
		return false, nil
	}
	return err == nil, err
}

// failIngestion fails the store because of a disk error, and returns the error for the caller.
func (s *Store) failIngestion(cause error) error {
	s.markFailed(cause)
	return fmt.Errorf("ingest records: %w", s.Failed())
}

// encode returns the database keys and values of the records.
func (in *ingestion) encode() (keys, values [][]byte) {
	keys = make([][]byte, len(in.records))
	values = make([][]byte, len(in.records))

	for i := range in.records {
		r := &in.records[i]
		record := vclock.Record{Object: r.Object} // A record without an actor gets a fresh one at its next put.
		value := codec.NewValue(codec.FormRecord, codec.RecordSize(record))

		keys[i] = codec.RecordKey(Key{Partition: in.partition, Name: r.Name})
		values[i] = codec.Seal(keys[i], record.Append(value))
	}
	return keys, values
}
