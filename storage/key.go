package storage

import (
	"encoding/binary"
	"math/bits"
)

// Key identifies a stored record, which is either the local replica of an object or a hint for
// another node.
type Key struct {
	Partition uint16
	// Name is the canonical encoding of the bucket type, bucket and key. It has 1 byte to 8 KiB.
	Name string
	// Hint is empty for a local record. For a hint, it is the uuid of the owner to which the hint
	// must be delivered, with at most 64 bytes. Keys that differ only in Hint identify different
	// records.
	Hint string
}

const (
	// maxNameBytes limits Key.Name. It lies between the clients' limit of 4 KiB and Badger's key
	// limit of 65,000 bytes.
	maxNameBytes = 8 << 10
	// maxHintOwnerBytes limits Key.Hint. A uuid has 36 bytes.
	maxHintOwnerBytes = 64
)

// keyBytes returns the length of k's database key, without a suffix.
func keyBytes(k Key) int {
	if k.Hint == "" {
		// The keyspace prefix takes 1 byte, and the partition takes 2.
		return 3 + len(k.Name)
	}
	return 3 + uvarintBytes(uint64(len(k.Hint))) + len(k.Hint) + len(k.Name)
}

// recordKey returns the database key of k's record, or of its chunk header if the record is
// chunked.
func recordKey(k Key) []byte {
	return recordKeyspace.appendKey(make([]byte, 0, keyBytes(k)), k)
}

// chunkKey returns the database key of one chunk of k's record.
func chunkKey(k Key, generation uint64, index uint32) []byte {
	b := chunkKeyspace.appendKey(make([]byte, 0, keyBytes(k)+chunkKeyspace.suffixBytes), k)
	return binary.BigEndian.AppendUint32(binary.BigEndian.AppendUint64(b, generation), index)
}

// garbageKey returns the database key of the entry that marks one generation of k's chunks as
// garbage.
func garbageKey(k Key, generation uint64) []byte {
	b := garbageKeyspace.appendKey(make([]byte, 0, keyBytes(k)+garbageKeyspace.suffixBytes), k)
	return binary.BigEndian.AppendUint64(b, generation)
}

// parseGarbageKey is the inverse of garbageKey.
func parseGarbageKey(b []byte) (k Key, generation uint64, ok bool) {
	k, suffix, ok := garbageKeyspace.parseKey(b)
	if !ok {
		return Key{}, 0, false
	}
	return k, binary.BigEndian.Uint64(suffix), true
}

// uvarintBytes returns the length of v as an unsigned varint.
func uvarintBytes(v uint64) int { return (bits.Len64(v|1) + 6) / 7 }
