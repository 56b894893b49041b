package storage

import (
	"errors"

	"cartwheel/storage/internal/blob"
)

// encodedRecord is everything about a changed record that the batch writer can compute without the database, and
// therefore concurrently for all records of a batch.
type encodedRecord struct {
	key []byte
	// value is the record or the reference to its blob file. It is nil if the record is deleted or must be split into chunks.
	value  []byte
	cached []byte // what the cache keeps, or nil
	// oldDigest is the digest of the object before the batch, or 0 if the object was missing.
	oldDigest uint64

	addedIndexEntries, removedIndexEntries []IndexEntry

	blobID  blob.ID // the blob file that the record should get, if any
	blobErr error   // why that file was not written
}

// maxBlobWriters is how many blob files are written at once. A disk completes concurrent syncs much sooner than consecutive ones.
const maxBlobWriters = 8

// encodeRecords sets the fields encoded, after and digest of each record, and makes the blob files of the large records
// durable. A record whose file cannot be written for lack of space or file descriptors goes into the database instead.
func (s *Store) encodeRecords(records []*batchRecord) error {
	group, files, err := s.reserveBlobs(records)
	if err != nil {
		return err
	}
	workers := max(cpuWorkers(len(records), s.hooks.cores), min(files, maxBlobWriters))
	forEach(len(records), workers, func(i int) { s.encodeRecord(records[i], group) })
	if group == nil {
		return nil
	}
	err = group.Commit()
	for _, r := range records {
		if err == nil {
			err = s.tolerateUnwrittenBlob(r.encoded.blobErr)
		}
	}
	return err
}

// encodeRecord implements encodeRecords for one record. It writes no field that the committer reads while the batch
// is being written.
func (s *Store) encodeRecord(r *batchRecord, group *blob.Group) {
	e, before, after := &r.encoded, r.before.record.Object, r.record.Object
	e.key, e.oldDigest, r.digest = recordKey(r.key), objectDigest(before), objectDigest(after)
	if indexer := s.derived.indexer; indexer != nil && r.key.Hint == "" {
		e.addedIndexEntries, e.removedIndexEntries = diffEntries(indexer.Entries(r.key.Name, before), indexer.Entries(r.key.Name, after))
	}
	if after.Missing() {
		return
	}
	r.after = storedRecord{record: r.record, size: recordSize(r.record)}
	if e.blobID != (blob.ID{}) {
		content := encodeBlob(e.key, e.blobID, r.record, r.after.size)
		if e.blobErr = s.hooks.writeBlob(group, e.blobID, content); e.blobErr == nil {
			r.after.blob = blobRef{e.blobID, int64(len(content))}
			if e.value = encodeBlobRef(e.key, r.after.blob, r.record); len(content) <= s.limits.inline {
				e.cached = content
			}
			return
		}
	}
	if r.after.size+sealBytes <= s.limits.inline {
		e.value = seal(e.key, r.record.Append(newValue(formRecord, r.after.size)))
		e.cached = e.value
	}
}

// tolerateUnwrittenBlob returns nil if err only means that a record must be stored in the database instead of a blob
// file. It logs the first such error.
func (s *Store) tolerateUnwrittenBlob(err error) error {
	if !errors.Is(err, blob.ErrNotWritten) {
		return err
	}
	if !s.blobs.hasWarned {
		s.blobs.hasWarned = true
		s.log.Warn("storing large values in the database instead of blob files, which is slower", "err", err)
	}
	return nil
}
