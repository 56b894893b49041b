package storage

import (
	"cartwheel/storage/internal/derived"
	"cartwheel/storage/internal/engine"
	"cartwheel/vclock"
)

// The entries of a record can be thousands of times its size, so the store holds only these:
//
//	while a batch is encoded    those that are small beside their record    encodeIndexEntries
//	while a record is written   those of that record, up to a limit         writeIndexedRecord
//
// Beyond that limit, the entries stream from the indexer into the transactions (see derived.EntryChange).

const (
	// maxListedEntryBytes limits the old and new entries of one record that are listed at once.
	maxListedEntryBytes = 4 << 20

	// All records of a batch, and all staged records, keep their entries at the same time. The
	// records count against a budget, so each record may keep a multiple of its size.
	entryBytesPerRecordByte = 4
	minKeptEntryBytes       = 2 << 10
	maxKeptEntryBytes       = 256 << 10
)

// entryChange returns how the index entries of r change between two objects. indexer may be nil.
func (r *batchRecord) entryChange(indexer Indexer, before, after vclock.Object) derived.EntryChange {
	if indexer == nil || r.key.Hint != "" {
		return derived.EntryChange{}
	}
	return derived.NewEntryChange(indexer.Entries(r.key.Name, before), indexer.Entries(r.key.Name, after))
}

// encodeIndexEntries prepares the change of the index entries of r. indexer may be nil.
func (r *batchRecord) encodeIndexEntries(indexer Indexer) {
	before := r.before.record.Object
	if before.IsStub() && readsValues(indexer, r.key.Name) {
		before = vclock.Object{} // The indexer has changed since the committer chose the stub. Surplus entries are allowed.
	}

	r.encoded.indexer = indexer
	r.encoded.indexEntries = r.entryChange(indexer, before, r.record.Object)
	if mayLackEntries(indexer, r.key.Name, before) {
		r.encoded.indexEntries.AddAll()
	}
	r.encoded.indexEntries.List(min(minKeptEntryBytes+entryBytesPerRecordByte*r.size, maxKeptEntryBytes))
}

// mayLackEntries reports whether a stored object may lack entries that indexer gives it. indexer may be nil.
func mayLackEntries(indexer Indexer, name string, o vclock.Object) bool {
	i, ok := indexer.(interface {
		MayLackEntries(name string, o vclock.Object) bool
	})
	return ok && i.MayLackEntries(name, o)
}

// indexBytes estimates the index entries and their delete markers for changing the object of r to after. It returns 0 if
// the batch does not count them.
func (b *batch) indexBytes(r *batchRecord, after vclock.Object) int64 {
	change := r.entryChange(b.indexer, r.record.Object, after)
	change.List(maxListedEntryBytes)
	if change.IsEmpty() {
		return 0
	}
	return change.Bytes()
}

// writeIndexedRecord is like writeRecord, and also updates the record's index entries.
func (w *writer) writeIndexedRecord(r *batchRecord) error {
	change := r.encoded.indexEntries // The batch must not keep the list that this copy may get.
	change.List(maxListedEntryBytes)
	if change.IsEmpty() {
		return w.writeRecord(r)
	}

	if err := w.writeEntries(change.Added(), w.s.derived.AddIndexEntry); err != nil {
		return err
	}
	if err := w.writeRecord(r); err != nil {
		return err
	}
	return w.writeEntries(change.Removed(), derived.DeleteIndexEntry)
}

func (w *writer) writeEntries(entries derived.Entries, write func(*engine.Batch, IndexEntry) error) error {
	for e := range entries {
		// Entries can make a batch much larger than its records, which the watchdog must not mistake for a hung disk.
		w.s.committing.start()
		if err := write(&w.Batch, e); err != nil {
			return err
		}
	}
	return nil
}
