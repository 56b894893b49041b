package storage

import (
	"errors"

	"cartwheel/storage/internal/blob"
	"cartwheel/storage/internal/codec"
	"cartwheel/vclock"
)

// Peek is like [IndexReader.Get], but avoids reading a very large value that is the only sibling in
// its blob file. It offers accept the record's outline (see [Scan.NeedsValues]), with the user
// metadata from the start of the file. If accept returns true, that object is the result.
//
// A file has one checksum, so the offered metadata is not verified. It may confirm what an index
// entry says, but only the whole record can refute an entry.
func (r IndexReader) Peek(k Key, accept func(vclock.Object) bool) (vclock.Object, error) {
	st := r.s.readCached(k)
	if st.size == 0 {
		st = r.s.readRecord(r.txn, k, skipLarge)
	}
	if !errors.Is(st.err, errSkipped) {
		r.s.reportIfCorrupt(k, st)
		return st.record.Object, st.err
	}

	if o, ok := r.readWithoutValue(k, st); ok && accept(o) {
		return o, nil
	}
	return r.Get(k)
}

// readWithoutValue returns the object that Peek offers for a record whose content was skipped. After
// any error, ok is false, and the read of the whole record reports the cause.
func (r IndexReader) readWithoutValue(k Key, skipped storedRecord) (o vclock.Object, ok bool) {
	outline, err := r.s.blobs.Dir.OutlineIn(codec.RecordKey(k), skipped.raw)
	if err != nil || len(outline.Object.Siblings) != 1 {
		return vclock.Object{}, false
	}

	// Most metadata fits into the first read, and the largest fits into the second.
	for _, size := range [...]int64{4 << 10, 128 << 10} {
		start, err := r.s.blobs.Dir.Read(skipped.blob.ID, min(size, skipped.blob.Size))
		if err != nil {
			break
		}
		id, _, record, err := blob.Split(start[codec.SealBytes:])
		if err != nil || id != skipped.blob.ID {
			continue
		}
		if meta, err := vclock.DecodeFirstMeta(record); err == nil {
			outline.Object.Siblings[0].Meta = meta
			return outline.Object, true
		}
	}
	return vclock.Object{}, false
}
