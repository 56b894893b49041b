package codec

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"

	"cartwheel/vclock"
)

// ErrCorrupt is storage.ErrCorrupt.
var ErrCorrupt = errors.New("storage: corrupt record")

// Every database value is sealed with a checksum, in this format:
//
//	CRC-32C (4 bytes) | form (1 byte) | body
//
// The form is the type of the body. The checksum also covers the database key, so a value under the
// wrong key is detected too.
const (
	FormRecord      byte = 1 // body: a vclock.Record
	FormChunkHeader byte = 2 // body: a ChunkHeader
	FormChunk       byte = 3 // body: a part of a vclock.Record
	formMetadata    byte = 4 // body: an unsigned integer, 8 bytes

	FormDerivedState byte = 5 // body: the generation (8 bytes), and the state of an index or change log
	FormIndexEntry   byte = 6 // body: empty
	FormLogEntry     byte = 7 // body: the version (8 bytes) and the name of a record

	FormBlobRef byte = 8 // body: a reference to the blob file that holds the record (see package blob)
	FormBlob    byte = 9 // the content of a blob file, which is never a database value
)

// SealBytes is the length of the checksum and the form at the start of every value.
const SealBytes = 5

var Castagnoli = crc32.MakeTable(crc32.Castagnoli)

// checksum returns the CRC-32C of the concatenation of key and rest.
func checksum(key, rest []byte) uint32 {
	return crc32.Update(crc32.Checksum(key, Castagnoli), Castagnoli, rest)
}

// NewValue returns an unsealed value of the given form, with capacity for n bytes of body. The
// caller appends the body and then calls seal.
func NewValue(form byte, n int) []byte {
	// Reserve four bytes for the checksum, which seal fills in.
	return append(make([]byte, 4, SealBytes+n), form)
}

// Seal writes the checksum of key and value into the first four bytes of value, which must come
// from NewValue. It returns value. If the value continues in tail, the checksum covers that too.
func Seal(key, value []byte, tail ...[]byte) []byte {
	sum := checksum(key, value[4:])
	for _, piece := range tail {
		sum = crc32.Update(sum, Castagnoli, piece)
	}
	binary.BigEndian.PutUint32(value, sum)
	return value
}

// Unseal verifies the checksum of a value that was read under key, and returns its form and body.
// The body aliases value. An error wraps ErrCorrupt.
func Unseal(key, value []byte) (form byte, body []byte, err error) {
	if len(value) < SealBytes {
		return 0, nil, fmt.Errorf("%w: the entry has only %d bytes", ErrCorrupt, len(value))
	}
	if want, got := binary.BigEndian.Uint32(value), checksum(key, value[4:]); want != got {
		return 0, nil, fmt.Errorf("%w: checksum mismatch: computed %08x, stored %08x", ErrCorrupt, got, want)
	}
	return value[4], value[SealBytes:], nil
}

// ChunkHeader describes a large record that is split into chunks. It is stored under the record's
// key. The zero value means that the record is not chunked.
//
//	record key         header: generation 41, 3 chunks, 1.2 MB, checksum
//	chunk key 41, 0    first part
//	chunk key 41, 1    second part
//	chunk key 41, 2    third part
type ChunkHeader struct {
	Generation uint64 // distinguishes these chunks from those of other versions of the record
	Count      uint32 // number of chunks, at least 1
	Length     uint64 // size of the encoded record
	Sum        uint32 // CRC-32C of the record
}

const ChunkHeaderBytes = 8 + 4 + 8 + 4

// Append appends the encoding of h to dst.
func (h ChunkHeader) Append(dst []byte) []byte {
	dst = binary.BigEndian.AppendUint64(dst, h.Generation)
	dst = binary.BigEndian.AppendUint32(dst, h.Count)
	dst = binary.BigEndian.AppendUint64(dst, h.Length)
	return binary.BigEndian.AppendUint32(dst, h.Sum)
}

func DecodeChunkHeader(b []byte) (ChunkHeader, error) {
	if len(b) != ChunkHeaderBytes {
		return ChunkHeader{}, fmt.Errorf("%w: the chunk header has the wrong size of %d bytes", ErrCorrupt, len(b))
	}
	h := ChunkHeader{
		Generation: binary.BigEndian.Uint64(b), Count: binary.BigEndian.Uint32(b[8:]),
		Length: binary.BigEndian.Uint64(b[12:]), Sum: binary.BigEndian.Uint32(b[20:]),
	}
	if h.Generation == 0 || h.Count == 0 {
		return ChunkHeader{}, fmt.Errorf("%w: the chunk header lists no chunks", ErrCorrupt)
	}
	return h, nil
}

// EncodeMetadata returns the sealed database value that stores the integer n under key.
func EncodeMetadata(key []byte, n uint64) []byte {
	return Seal(key, binary.BigEndian.AppendUint64(NewValue(formMetadata, 8), n))
}

// DecodeMetadata is the inverse of EncodeMetadata. An error wraps ErrCorrupt.
func DecodeMetadata(key, value []byte) (uint64, error) {
	form, body, err := Unseal(key, value)
	if err != nil {
		return 0, err
	}
	if form != formMetadata || len(body) != 8 {
		return 0, fmt.Errorf("%w: expected a metadata entry, found entry type %d with %d bytes", ErrCorrupt, form, len(body))
	}
	return binary.BigEndian.Uint64(body), nil
}

// RecordSize returns the length of a record's encoding.
func RecordSize(r vclock.Record) int { return 8 + uvarintBytes(r.Actor.Epoch) + r.Object.Size() }

// ChunkHeaderIn returns the chunk header in a database value, or the zero header if the value is no valid header.
func ChunkHeaderIn(key, value []byte) (h ChunkHeader) {
	if len(value) == SealBytes+ChunkHeaderBytes { // Other values need not be read.
		if form, body, err := Unseal(key, value); err == nil && form == FormChunkHeader {
			h, _ = DecodeChunkHeader(body)
		}
	}
	return h
}
