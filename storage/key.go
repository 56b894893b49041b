package storage

import (
	"encoding/binary"
	"math/bits"
)

// Key names one stored copy of an object: the node's own, or one that waits for its owner.
type Key struct {
	Partition uint16
	// Name is the canonical name of type, bucket and key, 1 byte to 8 KiB.
	Name string
	// Hint is the uuid of the owner that this copy waits for, at most 64 bytes. "" is the node's
	// own copy. Copies of one name under different hints are different records.
	Hint string
}

const (
	// maxNameBytes bounds Key.Name. Clients' names end at 4 KiB; Badger's keys at 65,000 bytes.
	maxNameBytes = 8 << 10
	// maxHintBytes bounds Key.Hint: an uuid has 36 bytes.
	maxHintBytes = 64
)

// keyBytes returns the length of k in the database without suffix.
func keyBytes(k Key) int {
	if k.Hint == "" {
		// 1 byte for the kind and 2 for the partition.
		return 3 + len(k.Name)
	}
	return 3 + uvarintBytes(uint64(len(k.Hint))) + len(k.Hint) + len(k.Name)
}

func recordKey(k Key) []byte {
	return recordKeyspace.appendKey(make([]byte, 0, keyBytes(k)), k)
}

func chunkKey(k Key, generation uint64, index uint32) []byte {
	b := chunkKeyspace.appendKey(make([]byte, 0, keyBytes(k)+chunkKeyspace.suffixBytes), k)
	return binary.BigEndian.AppendUint32(binary.BigEndian.AppendUint64(b, generation), index)
}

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
