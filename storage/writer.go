package storage

import (
	"hash/crc32"
	"slices"

	"cartwheel/storage/internal/blob"
	"cartwheel/storage/internal/codec"
	"cartwheel/storage/internal/derived"
	"cartwheel/storage/internal/engine"
	"cartwheel/storage/internal/lsm"
	"cartwheel/vclock"
)

// encodedRecord is everything about a changed record that the batch writer can compute without the database, and
// therefore concurrently for all records of a batch.
type encodedRecord struct {
	key []byte
	// value is the record or the reference to its blob file. It is nil if the record is deleted or must be split into chunks.
	value  []byte
	cached []byte // what the cache keeps, or nil
	stub   []byte // the sealed stub for the cache, or nil
	// oldDigest is the digest of the object before the batch, or 0 if the object was missing.
	oldDigest uint64

	indexEntries derived.EntryChange
	indexer      Indexer // the indexer that computes those entries

	blobID  blob.ID // the blob file that the record should get, if any
	blobErr error   // why that file was not written
}

func (r *batchRecord) isEncoded() bool { return r.encoded.key != nil }

// maxBlobWriters is how many blob files a writer writes at once. A disk completes concurrent syncs much sooner than consecutive ones.
const maxBlobWriters = 8

// encodeRecords sets the fields encoded, after and digest of each record, and makes the blob files of the large records
// durable. A record whose file cannot be written for lack of space or file descriptors goes into the database instead.
func (s *Store) encodeRecords(records []*batchRecord, indexer Indexer) error {
	group, files, err := s.reserveBlobs(records)
	if err != nil {
		return err
	}
	workers := max(cpuWorkers(len(records), s.hooks.cores), min(files, maxBlobWriters))
	forEach(len(records), workers, func(i int) { s.encodeRecord(records[i], group, indexer) })
	if group == nil {
		return nil
	}
	err = group.Commit()
	for _, r := range records {
		if err == nil {
			err = s.blobs.TolerateUnwritten(r.encoded.blobErr)
		}
	}
	return err
}

// encodeRecord implements encodeRecords for one record. It writes no field that the committer reads while the batch
// is being written.
func (s *Store) encodeRecord(r *batchRecord, group *blob.Group, indexer Indexer) {
	if r.encoded.indexer != indexer { // The indexer can change while a record is staged.
		r.encodeIndexEntries(indexer)
	}
	if r.isEncoded() {
		return
	}

	e, before, after := &r.encoded, r.before.record.Object, r.record.Object
	e.key, e.oldDigest, r.digest = codec.RecordKey(r.key), objectDigest(before), objectDigest(after)
	if after.Missing() {
		return
	}
	r.after = storedRecord{record: r.record, size: codec.RecordSize(r.record)}
	defer func() { // A chunked record has no value yet, and gets no stub.
		if e.value != nil && r.key.Hint == "" && !r.cold {
			e.stub = s.encodeStub(r.key, e.key, &r.after)
		}
	}()
	if e.blobID != (blob.ID{}) {
		if e.blobErr = s.writeBlobFile(r, group); e.blobErr == nil {
			return
		}
	}
	if r.after.size+codec.SealBytes <= s.db.Limits.Inline {
		e.value = codec.Seal(e.key, r.record.Append(codec.NewValue(codec.FormRecord, r.after.size)))
		e.cached = e.value
	}
}

// writeBlobFile writes the blob file of r, and makes the encoded record refer to that file.
func (s *Store) writeBlobFile(r *batchRecord, group *blob.Group) error {
	e := &r.encoded
	var pieces [][]byte
	if r.after.size > s.db.Limits.Inline { // The cache does not keep such a record, so its values need no copy.
		pieces = blob.EncodeShared(e.key, e.blobID, r.record)
	} else {
		pieces = [][]byte{blob.Encode(e.key, e.blobID, r.record, r.after.size)}
	}
	if err := s.hooks.writeBlob(group, e.blobID, pieces...); err != nil {
		return err
	}

	r.after.blob = blob.Ref{ID: e.blobID}
	for _, piece := range pieces {
		r.after.blob.Size += int64(len(piece))
	}
	e.value = blob.EncodeRef(e.key, r.after.blob, r.record)
	if r.after.blob.Size <= int64(s.db.Limits.Inline) {
		e.cached = pieces[0]
	}
	return nil
}

// writer adds records to a batch of the engine. After Open, only the batch writer uses it.
type writer struct {
	engine.Batch
	s *Store
}

// writeRecord adds the entries that replace or delete the stored record r.before. r must have been
// encoded (see Store.encodeRecords). If the record has to be split into chunks, writeRecord sets
// r.after.head. It adds the old record to the counter of obsolete bytes.
func (w *writer) writeRecord(r *batchRecord) error {
	// Write the counter first, so that a crash between two transactions cannot leave it too low.
	if err := w.AddObsoleteBytes(bytesMadeObsolete(r)); err != nil {
		return err
	}
	isDeleted := r.record.Object.Missing()
	if isDeleted && r.before.err == nil && r.before.size == 0 {
		return nil // The record was created and dropped in the same batch.
	}
	var buf [3]engine.Entry
	entries := append(buf[:0], w.retireRecord(r.key, r.before)...)
	e := engine.Entry{Key: r.encoded.key, Value: r.encoded.value, Digest: r.digest, Stub: r.encoded.stub}
	e.IsTombstone = hasOnlyTombstones(r.record.Object)
	if !r.cold {
		e.Cached = r.encoded.cached
	}
	if e.Value == nil && !isDeleted {
		// Many staged records without a file can join one batch, which the watchdog must not mistake for a hung disk.
		w.s.committing.start()
		h, err := w.saveChunks(r.key, r.record.Append(make([]byte, 0, r.after.size)))
		if err != nil {
			return err
		}
		r.after.head, e.Value = h, codec.Seal(e.Key, h.Append(codec.NewValue(codec.FormChunkHeader, codec.ChunkHeaderBytes)))
		// A single transaction switches the record to the new chunks and marks the old chunks as
		// garbage.
		entries = append(entries, engine.Entry{Key: codec.GarbageKey(r.key, h.Generation)})
	}
	if growth := r.after.blob.Size - r.before.blob.Size; growth != 0 {
		entries = append(entries, w.s.blobs.CountBytes(growth))
	}
	if err := w.Add(append(entries, e)...); err != nil {
		return err
	}
	// The file of a corrupt record is kept, because the reference to it is in quarantine.
	if r.before.blob.IsSet() && r.before.err == nil {
		w.s.blobs.Retire(r.before.blob.ID, w.s.db.LastCommitTS+1) // This is the timestamp of the current transaction.
	}
	return nil
}

// retireRecord returns the cleanup entries that must be in the same transaction as the replacement
// or deletion of the record old. Corrupt bytes are quarantined, so that a write never destroys the
// only copy. The chunks of a large record are marked as garbage, and are deleted after the batch or
// at the next Open. retireRecord appends those chunks to Store.pendingGarbage.
func (w *writer) retireRecord(k Key, old storedRecord) []engine.Entry {
	var changes []engine.Entry
	if old.err != nil && old.raw != nil {
		// Only the most recent corrupt value of a key is kept.
		changes = append(changes, engine.Entry{Key: codec.QuarantineKeyspace.AppendKey(nil, k), Value: old.raw})
	}
	if old.err == nil && old.head.Count > 0 {
		// The chunks of a corrupt record are kept, because its header is in quarantine.
		g := garbage{key: k, head: old.head}
		changes = append(changes, g.markerEntry())
		w.s.pendingGarbage = append(w.s.pendingGarbage, g)
	}
	return changes
}

// saveChunks adds the chunks of the large encoded record b, and returns their header, which the
// caller must add afterwards. The chunks may take several transactions. The first transaction marks
// them as garbage until the header is durable. After a crash in between, the old object is
// therefore intact, and the next Open deletes the chunks.
//
//	crash after          current record   the next Open deletes
//	the garbage marker   old              that marker
//	some or all chunks   old              the new chunks
//	the header           new              the old chunks
func (w *writer) saveChunks(k Key, b []byte) (codec.ChunkHeader, error) {
	size := w.s.db.Limits.Inline - codec.SealBytes
	h := codec.ChunkHeader{
		// This timestamp is higher than that of every durable commit, even after a restart, so no
		// other generation of this key has the same number.
		Generation: w.s.db.LastCommitTS + 1,
		Count:      chunkCount(len(b), w.s.db.Limits.Inline),
		Length:     uint64(len(b)),
		Sum:        crc32.Checksum(b, codec.Castagnoli),
	}
	if err := w.Add(garbage{key: k, head: h}.markerEntry()); err != nil {
		return codec.ChunkHeader{}, err
	}
	for i := range h.Count {
		part := b[:min(size, len(b))]
		b = b[len(part):]
		key := codec.ChunkKey(k, h.Generation, i)
		if err := w.Add(engine.Entry{Key: key, Value: codec.Seal(key, append(codec.NewValue(codec.FormChunk, len(part)), part...))}); err != nil {
			return codec.ChunkHeader{}, err
		}
	}
	return h, nil
}

// chunkCount returns how many chunks a record of n bytes needs if each sealed value has at most
// inline bytes.
func chunkCount(n, inline int) uint32 {
	size := inline - codec.SealBytes
	return uint32((n + size - 1) / size)
}

// garbage is a generation of chunks that no chunk header refers to.
type garbage struct {
	key  Key
	head codec.ChunkHeader // only generation and count are set
}

// markerEntry returns the database entry that marks g's chunks as garbage. Its value is the number
// of chunks.
func (g garbage) markerEntry() engine.Entry {
	key := codec.GarbageKey(g.key, g.head.Generation)
	return engine.Entry{Key: key, Value: codec.EncodeMetadata(key, uint64(g.head.Count))}
}

// deleteChunks adds the deletion of g's chunks, followed by the deletion of their garbage marker.
//
// The order matters if the deletion takes several transactions. After a crash between them, the
// next Open still finds the marker and deletes the remaining chunks.
func (w *writer) deleteChunks(g garbage) error {
	for i := range g.head.Count {
		if err := w.Add(engine.Entry{Key: codec.ChunkKey(g.key, g.head.Generation, i)}); err != nil {
			return err
		}
	}
	return w.Add(engine.Entry{Key: codec.GarbageKey(g.key, g.head.Generation)})
}

// findGarbage returns the unreferenced chunks that a crash has left behind. It scans only the
// garbage markers, of which there is one for each large object that was being written.
func (s *Store) findGarbage(txn engine.Snapshot) (found []garbage) {
	for _, prefix := range [][]byte{codec.GarbageKeyspace.LocalPrefix(), codec.GarbageKeyspace.HintPrefix()} {
		err := txn.Iterate(prefix, nil, func(key, value []byte) bool {
			// The marker identifies all the chunks by their key, generation and count. If it is corrupt, keeping the chunks is
			// safer than deleting the wrong ones. The chunks are also kept if the record's header refers to them.
			k, generation, ok := codec.ParseGarbageKey(key)
			if n, err := codec.DecodeMetadata(key, value); ok && err == nil && s.readRecord(txn, k, skipLarge).head.Generation != generation {
				found = append(found, garbage{key: k, head: codec.ChunkHeader{Generation: generation, Count: uint32(n)}})
			}
			return true
		})
		if err != nil { // The store starts anyway.
			s.log.Error("could not finish deleting the unused chunks of large objects that a crash left behind; the remaining chunks still take up disk space",
				"err", err)
		}
	}
	return found
}

// bytesFreedByDelete returns by how many bytes the written record r has shrunk, if r was dropped or
// now contains only tombstones. Otherwise it returns 0.
func bytesFreedByDelete(r *batchRecord) int64 {
	switch o := r.record.Object; {
	case r.before.size == 0, slices.ContainsFunc(o.Siblings, func(s vclock.Sibling) bool { return !s.Deleted }):
		return 0
	case o.Missing():
		return int64(r.before.databaseBytes() + codec.KeyBytes(r.key))
	}
	return int64(max(0, r.before.databaseBytes()-r.after.databaseBytes()))
}

// bytesMadeObsolete returns how many bytes become obsolete when r is written. These are the old
// record and, for a drop, the delete marker.
func bytesMadeObsolete(r *batchRecord) int64 {
	if r.before.size == 0 {
		return 0
	}
	overhead := codec.KeyBytes(r.key) + lsm.EntryOverheadBytes
	if r.record.Object.Missing() {
		overhead *= 2
	}
	return int64(r.before.databaseBytes() + overhead)
}
