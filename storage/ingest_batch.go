package storage

import (
	"errors"
	"slices"

	"cartwheel/storage/internal/engine"
	"cartwheel/vclock"
)

// An ingestion is installed by a batch of its own, and no other batch is open or being written
// meanwhile. Such a batch might have found a key missing, and would then overwrite the ingested
// record without merging it. The cache needs no update, because it holds nothing for a missing key.

// canStartIngestion reports whether every applied operation is durable. Parked operations have not
// read their records yet, so an ingestion may overtake them.
func (c *committer) canStartIngestion() bool {
	return c.open == nil && c.writing == nil && c.staging.isEmpty()
}

// isIngestion reports whether b installs an ingestion. b may be nil.
func (b *batch) isIngestion() bool { return b != nil && b.ingestion != nil }

// applyIngest makes the empty batch b install the ingestion of o, or sets o.err to an error that wraps
// engine.ErrNotIngested.
func (s *Store) applyIngest(b *batch, o *op) {
	in := o.ingestion
	hidden, err := in.tables.HiddenKeys()

	// The disk may have hung during that read.
	if !o.claim.startApplying() {
		return
	}
	defer o.claim.finishApplying()

	if o.err = err; err != nil {
		return
	}

	hasSpace := !b.readOnly && in.tables.Bytes()+in.indexBytes() <= b.valueBudget
	if !hasSpace || s.corruptBlocks.found.Load() || s.provesRollback(in) {
		o.err = engine.ErrNotIngested // Merges have the rules for these cases.
		return
	}

	for _, i := range hidden {
		in.records[i].isSkipped = true
	}
	for i := range in.records {
		r := &in.records[i]
		s.noteUnseenWrites(Key{Partition: in.partition, Name: r.Name}, r.Object)
	}
	b.ingestion = o
}

func (in *ingestion) indexBytes() (n int64) {
	for i := range in.records {
		n += in.records[i].indexBytes
	}
	return n
}

// provesRollback reports whether detectRollback would be true for any record of in.
func (s *Store) provesRollback(in *ingestion) bool {
	for i := range in.records {
		if isSetBack, _ := s.isSetBack(vclock.Record{}, in.records[i].Object); isSetBack {
			return true
		}
	}
	return false
}

// writeIngestion is like writeBatch for the batch of an ingestion. The derived entries become durable
// before the records, because surplus entries are harmless and missing ones are not.
func (s *Store) writeIngestion(w *writer, o *op) error {
	in := o.ingestion
	if !s.updateIndexEntries(in) {
		o.err = engine.ErrNotIngested
		return nil
	}

	logs, err := s.derived.LogChanges(&w.Batch, len(in.records), in.nameToLog, in.versionToLog)
	if err != nil {
		return err
	}
	if err := s.derived.ClearPristine(&w.Batch); err != nil {
		return err
	}
	if err := w.addIndexEntries(in); err != nil {
		return err
	}
	if err := w.Commit(); err != nil {
		return err
	}

	err = in.tables.Install(&w.Batch)
	if errors.Is(err, engine.ErrNotIngested) {
		s.derived.PublishLogs(logs)
		o.err = err // The caller has stopped waiting during a hang.
		return nil
	}
	if err != nil {
		return err
	}

	// Files such as the saved Merkle trees also need this commit, because they identify the store's content by it.
	if err := w.Commit(); err != nil {
		return err
	}

	s.reportIngested(in)
	s.derived.PublishLogs(logs)
	s.hooks.synced()
	return nil
}

func (in *ingestion) nameToLog(i int) string {
	if r := &in.records[i]; !r.isSkipped && !r.Unlogged {
		return r.Name
	}
	return ""
}

func (in *ingestion) versionToLog(i int) (version uint64, ok bool) {
	version = LoggedVersion(in.records[i].Object)
	return version, version != LoggedVersion(vclock.Object{})
}

// updateIndexEntries gives the records of in the entries of the active indexer. It reports whether
// they still fit into a memtable (see takeCopies).
func (s *Store) updateIndexEntries(in *ingestion) (fits bool) {
	if in.indexer == s.derived.Indexer {
		return true
	}

	budget := s.cfg.MemTableBytes
	for i := range in.records {
		r := &in.records[i]
		if !r.listIndexEntries(s.derived.Indexer, budget) {
			return false
		}
		budget -= r.indexBytes
	}
	return true
}

// addIndexEntries adds the entries of the records of in.
func (w *writer) addIndexEntries(in *ingestion) error {
	for i := range in.records {
		r := &in.records[i]
		if r.isSkipped || len(r.indexEntries) == 0 {
			continue
		}
		if err := w.writeEntries(slices.Values(r.indexEntries), w.s.derived.AddIndexEntry); err != nil {
			return err
		}
	}
	return nil
}

// reportIngested counts the installed records of in, and reports them to the observers.
func (s *Store) reportIngested(in *ingestion) {
	var count, clockEntries int64
	for i := range in.records {
		r := &in.records[i]
		if r.isSkipped {
			continue
		}

		change := Change{Key: Key{Partition: in.partition, Name: r.Name}, New: r.digest}
		s.observers.notifyCommitted(change, vclock.Object{}, r.Object)
		clockEntries = max(clockEntries, int64(len(r.Object.Clock)))
		count++
	}

	// The committer, which also raises this maximum, applies nothing during an ingestion.
	s.stats.maxClockEntries.Store(max(clockEntries, s.stats.maxClockEntries.Load()))
	s.stats.merges.Add(count)
	s.stats.ingested.Add(count)
	s.stats.batches.Add(1)
}
