package blob

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"math"

	"cartwheel/internal/base/wire"
	"cartwheel/storage/internal/codec"
	"cartwheel/vclock"
)

// A large local record is stored in a blob file of its own, and the database holds only a reference to that file. The
// record is then written once, instead of to the log, to a table, and again in every compaction (docs/design/storage.md#blob-files).
//
// The reference and the content of the file are both sealed like any database value, under the record's key:
//
//	reference   codec.FormBlobRef   id (16 bytes) | size of the file (8 bytes) | outline
//	file        codec.FormBlob      id (16 bytes) | length of the key (uvarint) | key | record
//
// The file names its key, so that the sweep can find out whether the file is in use.

const (
	blobIDBytes = 16
	RefBytes    = blobIDBytes + 8
	// maxOutlineBytes limits the outline of a record. A record with a longer outline has none.
	maxOutlineBytes = 2 << 10
	// maxBlobHeaderBytes is the most that a file can have before its record.
	maxBlobHeaderBytes = codec.SealBytes + blobIDBytes + binary.MaxVarintLen64 + 3 + codec.MaxNameBytes
)

// Ref refers to a blob file. The zero value means that the record is in the database.
type Ref struct {
	ID   ID
	Size int64 // of the whole file
}

func (r Ref) IsSet() bool { return r.Size > 0 }

func appendBlobID(dst []byte, id ID) []byte {
	return binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(dst, id.Series), id.Sequence)
}

// EncodeRef returns the database value that refers to the blob file of record.
func EncodeRef(key []byte, ref Ref, record vclock.Record) []byte {
	outline, size := outlineOf(record), 0
	if !outline.Object.Missing() {
		size = codec.RecordSize(outline)
	}
	value := appendBlobID(codec.NewValue(codec.FormBlobRef, RefBytes+size), ref.ID)
	if value = binary.BigEndian.AppendUint64(value, uint64(ref.Size)); size > 0 {
		value = outline.Append(value)
	}
	return codec.Seal(key, value)
}

// DecodeRef decodes the body of a reference. The encoded outline aliases body, and is empty if there is none.
func DecodeRef(body []byte) (ref Ref, outline []byte, err error) {
	r := wire.Read(body, codec.ErrCorrupt)
	id, size := ID{Series: r.Uint64(), Sequence: r.Uint64()}, r.Uint64()
	if r.Err() != nil || size <= codec.SealBytes || size > math.MaxUint32 {
		return Ref{}, nil, fmt.Errorf("%w: the reference to its blob file is malformed", codec.ErrCorrupt)
	}
	return Ref{id, int64(size)}, body[RefBytes:], nil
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
	if codec.RecordSize(outline) > maxOutlineBytes || record.Object.Conflicts() > 0 {
		return vclock.Record{}
	}
	for i, s := range record.Object.Siblings {
		if (vclock.Object{Siblings: record.Object.Siblings[:i]}).HasRequest(s.RequestID) {
			return vclock.Record{}
		}
	}
	return outline
}

// OutlineIn returns a verified copy of the outline in the database value of a record, or zero if the value has none.
// It also returns zero if the record's file is missing or truncated, so that the caller reads the file and reports the loss.
func (d *Dir) OutlineIn(key, value []byte) (vclock.Record, error) {
	// Checking the form first saves a second checksum of every small record.
	if len(value) < codec.SealBytes || value[codec.SealBytes-1] != codec.FormBlobRef {
		return vclock.Record{}, nil
	}
	_, body, err := codec.Unseal(key, value)
	if err != nil {
		return vclock.Record{}, err
	}
	ref, body, err := DecodeRef(body)
	if err != nil || len(body) == 0 || !d.hasWhole(ref) {
		return vclock.Record{}, err
	}
	return vclock.DecodeRecord(bytes.Clone(body))
}

// Encode returns the content of the blob file for a record whose encoding has size bytes.
func Encode(key []byte, id ID, record vclock.Record, size int) []byte {
	value := appendBlobID(codec.NewValue(codec.FormBlob, blobIDBytes+binary.MaxVarintLen64+len(key)+size), id)
	return codec.Seal(key, record.Append(wire.AppendBytes(value, key)))
}

// EncodeShared is like Encode, but returns the content in pieces, which share the memory of the record's values.
func EncodeShared(key []byte, id ID, record vclock.Record) [][]byte {
	const minSharedBytes = 16 << 10 // A smaller value is not worth a system call.

	head := wire.AppendBytes(appendBlobID(codec.NewValue(codec.FormBlob, 0), id), key)
	head, tail := record.AppendShared(head, minSharedBytes)
	return append([][]byte{codec.Seal(key, head, tail...)}, tail...)
}

// Split splits the body of a blob file, or a prefix of the body that includes the key. It verifies no checksum.
func Split(body []byte) (id ID, key, record []byte, err error) {
	r := wire.Read(body, codec.ErrCorrupt)
	id, key = ID{Series: r.Uint64(), Sequence: r.Uint64()}, r.Bytes()
	if r.Err() != nil {
		return ID{}, nil, nil, fmt.Errorf("%w: the header of the blob file is malformed", codec.ErrCorrupt)
	}
	return id, key, r.Rest(), nil
}

// unsealBlob verifies the content of a blob file that belongs to the database key, and returns its id and encoded record.
func unsealBlob(key, content []byte) (id ID, record []byte, err error) {
	form, body, err := codec.Unseal(key, content)
	if err != nil {
		return ID{}, nil, err
	}
	if form != codec.FormBlob {
		return ID{}, nil, fmt.Errorf("%w: expected the content of a blob file, found entry type %d", codec.ErrCorrupt, form)
	}
	id, _, record, err = Split(body)
	return id, record, err
}

// RefIn verifies the database value of a record, and returns the record's blob reference, which is zero if it has none.
func RefIn(key, value []byte) (Ref, error) {
	form, body, err := codec.Unseal(key, value)
	if err != nil || form != codec.FormBlobRef {
		return Ref{}, err
	}
	ref, _, err := DecodeRef(body)
	return ref, err
}
