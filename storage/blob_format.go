package storage

import (
	"encoding/binary"
	"fmt"
	"math"

	"cartwheel/internal/base/wire"
	"cartwheel/storage/internal/blob"
	"cartwheel/vclock"
)

// A large local record is stored in a blob file of its own, and the database holds only a reference to that file. The
// record is then written once, instead of to the log, to a table, and again in every compaction (docs/decisions/0042).
//
// The reference and the content of the file are both sealed like any database value, under the record's key:
//
//	reference   formBlobRef   id (16 bytes) | size of the file (8 bytes) | outline
//	file        formBlob      id (16 bytes) | length of the key (uvarint) | key | record
//
// The file names its key, so that the sweep can find out whether the file is in use.

const (
	blobIDBytes  = 16
	blobRefBytes = blobIDBytes + 8
	// maxOutlineBytes limits the outline of a record. A record with a longer outline has none.
	maxOutlineBytes = 2 << 10
	// maxBlobHeaderBytes is the most that a file can have before its record.
	maxBlobHeaderBytes = sealBytes + blobIDBytes + binary.MaxVarintLen64 + 3 + maxNameBytes
)

// blobRef refers to a blob file. The zero value means that the record is in the database.
type blobRef struct {
	id   blob.ID
	size int64 // of the whole file
}

func (r blobRef) isSet() bool { return r.size > 0 }

func appendBlobID(dst []byte, id blob.ID) []byte {
	return binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(dst, id.Series), id.Sequence)
}

// encodeBlobRef returns the database value that refers to the blob file of record.
func encodeBlobRef(key []byte, ref blobRef, record vclock.Record) []byte {
	outline, size := outlineOf(record), 0
	if !outline.Object.Missing() {
		size = recordSize(outline)
	}
	value := appendBlobID(newValue(formBlobRef, blobRefBytes+size), ref.id)
	if value = binary.BigEndian.AppendUint64(value, uint64(ref.size)); size > 0 {
		value = outline.Append(value)
	}
	return seal(key, value)
}

// decodeBlobRef decodes the body of a reference. The encoded outline aliases body, and is empty if there is none.
func decodeBlobRef(body []byte) (ref blobRef, outline []byte, err error) {
	r := wire.Read(body, ErrCorrupt)
	id, size := blob.ID{Series: r.Uint64(), Sequence: r.Uint64()}, r.Uint64()
	if r.Err() != nil || size <= sealBytes || size > math.MaxUint32 {
		return blobRef{}, nil, fmt.Errorf("%w: the reference to its blob file is malformed", ErrCorrupt)
	}
	return blobRef{id, int64(size)}, body[blobRefBytes:], nil
}

// outlineOf returns record without its values and user metadata. The outline tells a list of keys whether the object is
// live, so the list need not read the file. The result is zero if the outline is too large, or if two siblings come from
// the same request, because liveness then depends on whether their values are equal.
func outlineOf(record vclock.Record) vclock.Record {
	siblings := make([]vclock.Sibling, 0, len(record.Object.Siblings))
	for _, s := range record.Object.Siblings {
		siblings = append(siblings, vclock.Sibling{Dot: s.Dot, Time: s.Time, Expiry: s.Expiry, Deleted: s.Deleted})
	}
	outline := vclock.Record{Object: vclock.Object{Clock: record.Object.Clock, Siblings: siblings}}
	if recordSize(outline) > maxOutlineBytes || record.Object.Conflicts() > 0 {
		return vclock.Record{}
	}
	for i, s := range record.Object.Siblings {
		if (vclock.Object{Siblings: record.Object.Siblings[:i]}).HasRequest(s.RequestID) {
			return vclock.Record{}
		}
	}
	return outline
}

// encodeBlob returns the content of the blob file for a record whose encoding has size bytes.
func encodeBlob(key []byte, id blob.ID, record vclock.Record, size int) []byte {
	value := appendBlobID(newValue(formBlob, blobIDBytes+binary.MaxVarintLen64+len(key)+size), id)
	return seal(key, record.Append(wire.AppendBytes(value, key)))
}

// splitBlob splits the body of a blob file, or a prefix of the body that includes the key. It verifies no checksum.
func splitBlob(body []byte) (id blob.ID, key, record []byte, err error) {
	r := wire.Read(body, ErrCorrupt)
	id, key = blob.ID{Series: r.Uint64(), Sequence: r.Uint64()}, r.Bytes()
	if r.Err() != nil {
		return blob.ID{}, nil, nil, fmt.Errorf("%w: the header of the blob file is malformed", ErrCorrupt)
	}
	return id, key, r.Rest(), nil
}

// unsealBlob verifies the content of a blob file that belongs to the database key, and returns its id and encoded record.
func unsealBlob(key, content []byte) (id blob.ID, record []byte, err error) {
	form, body, err := unseal(key, content)
	if err != nil {
		return blob.ID{}, nil, err
	}
	if form != formBlob {
		return blob.ID{}, nil, fmt.Errorf("%w: expected the content of a blob file, found entry type %d", ErrCorrupt, form)
	}
	id, _, record, err = splitBlob(body)
	return id, record, err
}

// blobRefIn verifies the database value of a record, and returns the record's blob reference, which is zero if it has none.
func blobRefIn(key, value []byte) (blobRef, error) {
	form, body, err := unseal(key, value)
	if err != nil || form != formBlobRef {
		return blobRef{}, err
	}
	ref, _, err := decodeBlobRef(body)
	return ref, err
}
