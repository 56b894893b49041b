package storage

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"
)

// Every database value is sealed with a checksum, in this format:
//
//	CRC-32C (4 bytes) | form (1 byte) | body
//
// The form is the type of the body. The checksum also covers the database key, so a value under the
// wrong key is detected too.
const (
	formRecord      byte = 1 // body: a vclock.Record
	formChunkHeader byte = 2 // body: a chunkHeader
	formChunk       byte = 3 // body: a part of a vclock.Record
	formMetadata    byte = 4 // body: an unsigned integer, 8 bytes

	formDerivedState byte = 5 // body: the generation (8 bytes), and the state of an index or change log
	formIndexEntry   byte = 6 // body: empty
	formLogEntry     byte = 7 // body: the version (8 bytes) and the name of a record

	formBlobRef byte = 8 // body: a reference to the blob file that holds the record (see blob_format.go)
	formBlob    byte = 9 // the content of a blob file, which is never a database value
)

// sealBytes is the length of the checksum and the form at the start of every value.
const sealBytes = 5

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// checksum returns the CRC-32C of the concatenation of key and rest.
func checksum(key, rest []byte) uint32 {
	return crc32.Update(crc32.Checksum(key, castagnoli), castagnoli, rest)
}

// newValue returns an unsealed value of the given form, with capacity for n bytes of body. The
// caller appends the body and then calls seal.
func newValue(form byte, n int) []byte {
	// Reserve four bytes for the checksum, which seal fills in.
	return append(make([]byte, 4, sealBytes+n), form)
}

// seal writes the checksum of key and value into the first four bytes of value, which must come
// from newValue. It returns value.
func seal(key, value []byte) []byte {
	binary.BigEndian.PutUint32(value, checksum(key, value[4:]))
	return value
}

// unseal verifies the checksum of a value that was read under key, and returns its form and body.
// The body aliases value. An error wraps ErrCorrupt.
func unseal(key, value []byte) (form byte, body []byte, err error) {
	if len(value) < sealBytes {
		return 0, nil, fmt.Errorf("%w: the entry has only %d bytes", ErrCorrupt, len(value))
	}
	if want, got := binary.BigEndian.Uint32(value), checksum(key, value[4:]); want != got {
		return 0, nil, fmt.Errorf("%w: checksum mismatch: computed %08x, stored %08x", ErrCorrupt, got, want)
	}
	return value[4], value[sealBytes:], nil
}

// chunkHeader describes a large record that is split into chunks. It is stored under the record's
// key. The zero value means that the record is not chunked.
//
//	record key         header: generation 41, 3 chunks, 1.2 MB, checksum
//	chunk key 41, 0    first part
//	chunk key 41, 1    second part
//	chunk key 41, 2    third part
type chunkHeader struct {
	generation uint64 // distinguishes these chunks from those of other versions of the record
	count      uint32 // number of chunks, at least 1
	length     uint64 // size of the encoded record
	sum        uint32 // CRC-32C of the record
}

const chunkHeaderBytes = 8 + 4 + 8 + 4

// append appends the encoding of h to dst.
func (h chunkHeader) append(dst []byte) []byte {
	dst = binary.BigEndian.AppendUint64(dst, h.generation)
	dst = binary.BigEndian.AppendUint32(dst, h.count)
	dst = binary.BigEndian.AppendUint64(dst, h.length)
	return binary.BigEndian.AppendUint32(dst, h.sum)
}

func decodeChunkHeader(b []byte) (chunkHeader, error) {
	if len(b) != chunkHeaderBytes {
		return chunkHeader{}, fmt.Errorf("%w: the chunk header has the wrong size of %d bytes", ErrCorrupt, len(b))
	}
	h := chunkHeader{
		generation: binary.BigEndian.Uint64(b), count: binary.BigEndian.Uint32(b[8:]),
		length: binary.BigEndian.Uint64(b[12:]), sum: binary.BigEndian.Uint32(b[20:]),
	}
	if h.generation == 0 || h.count == 0 {
		return chunkHeader{}, fmt.Errorf("%w: the chunk header lists no chunks", ErrCorrupt)
	}
	return h, nil
}

// encodeMetadata returns the sealed database value that stores the integer n under key.
func encodeMetadata(key []byte, n uint64) []byte {
	return seal(key, binary.BigEndian.AppendUint64(newValue(formMetadata, 8), n))
}

// decodeMetadata is the inverse of encodeMetadata. An error wraps ErrCorrupt.
func decodeMetadata(key, value []byte) (uint64, error) {
	form, body, err := unseal(key, value)
	if err != nil {
		return 0, err
	}
	if form != formMetadata || len(body) != 8 {
		return 0, fmt.Errorf("%w: expected a metadata entry, found entry type %d with %d bytes", ErrCorrupt, form, len(body))
	}
	return binary.BigEndian.Uint64(body), nil
}
