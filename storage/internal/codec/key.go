// Package codec defines the format of the keys and values in the database.
package codec

import (
	"crypto/rand"
	"encoding/binary"
	"fmt"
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
	// MaxNameBytes limits Key.Name. It lies between the clients' limit of 4 KiB and Badger's key
	// limit of 65,000 bytes.
	MaxNameBytes = 8 << 10
	// MaxHintOwnerBytes limits Key.Hint. A uuid has 36 bytes.
	MaxHintOwnerBytes = 64
)

// KeyBytes returns the length of k's database key, without a suffix.
func KeyBytes(k Key) int {
	if k.Hint == "" {
		// The keyspace prefix takes 1 byte, and the partition takes 2.
		return 3 + len(k.Name)
	}
	return 3 + uvarintBytes(uint64(len(k.Hint))) + len(k.Hint) + len(k.Name)
}

// RecordKey returns the database key of k's record, or of its chunk header if the record is
// chunked.
func RecordKey(k Key) []byte {
	return RecordKeyspace.AppendKey(make([]byte, 0, KeyBytes(k)), k)
}

// RecordPartitionPrefix returns the start of a database key that all local records of its partition share.
// It returns nil for the key of any other entry.
func RecordPartitionPrefix(key []byte) []byte {
	prefixBytes := KeyBytes(Key{})
	if len(key) < prefixBytes || key[0] != RecordKeyspace.Prefix {
		return nil
	}
	return key[:prefixBytes]
}

// ChunkKey returns the database key of one chunk of k's record.
func ChunkKey(k Key, generation uint64, index uint32) []byte {
	b := ChunkKeyspace.AppendKey(make([]byte, 0, KeyBytes(k)+ChunkKeyspace.SuffixBytes), k)
	return binary.BigEndian.AppendUint32(binary.BigEndian.AppendUint64(b, generation), index)
}

// GarbageKey returns the database key of the entry that marks one generation of k's chunks as
// garbage.
func GarbageKey(k Key, generation uint64) []byte {
	b := GarbageKeyspace.AppendKey(make([]byte, 0, KeyBytes(k)+GarbageKeyspace.SuffixBytes), k)
	return binary.BigEndian.AppendUint64(b, generation)
}

// ParseGarbageKey is the inverse of GarbageKey.
func ParseGarbageKey(b []byte) (k Key, generation uint64, ok bool) {
	k, suffix, ok := GarbageKeyspace.ParseKey(b)
	if !ok {
		return Key{}, 0, false
	}
	return k, binary.BigEndian.Uint64(suffix), true
}

// uvarintBytes returns the length of v as an unsigned varint.
func uvarintBytes(v uint64) int { return (bits.Len64(v|1) + 6) / 7 }

// Keyspace is the range of database keys that holds one kind of entry. All keys of a keyspace start
// with its prefix byte. A local entry has the key
//
//	prefix | partition (2 bytes, big endian) | name | suffix
//
// so the entries of a partition form one contiguous range. An entry that belongs to a hint has the key
//
//	prefix + HintFlag | length of owner (uvarint) | owner | partition | name | suffix
//
// so the hints for an owner form one range, which is sorted by partition.
type Keyspace struct {
	Name        string
	Prefix      byte // from 1 to 127; 0 is the anchor
	SuffixBytes int  // fixed length of the suffix
	// hasHints is set if the keyspace has a second range for hints, under prefix + HintFlag.
	hasHints bool
	// HoldsObjects is set if the entries contain objects or parts of objects. When a corrupt table
	// block overlaps such a keyspace, the store reports that the block's partitions have lost data.
	HoldsObjects bool
}

// HintFlag is set in the first byte of every key that belongs to a hint. Hints therefore sort after
// all other keys.
const HintFlag byte = 0x80

// To add a kind of entry, declare its keyspace here. The prefixes and suffixes are part of the disk
// format, so never change them or reuse a prefix.
var (
	// MetadataKeyspace holds the store's own metadata, such as its run id, in partition 0.
	MetadataKeyspace = declareKeyspace(Keyspace{Name: "metadata", Prefix: 1})

	// RecordKeyspace holds each record, or only the header of a record that is split into chunks.
	RecordKeyspace = declareKeyspace(Keyspace{Name: "record", Prefix: 2, hasHints: true, HoldsObjects: true})

	// ChunkKeyspace holds the chunks of large records. The suffix is the generation (8 bytes) and the
	// chunk's index (4 bytes).
	ChunkKeyspace = declareKeyspace(Keyspace{Name: "chunk", Prefix: 3, SuffixBytes: 8 + 4, hasHints: true, HoldsObjects: true})

	// GarbageKeyspace lists the generations of chunks that no header refers to, so that Open can
	// delete those chunks after a crash. The suffix is the generation.
	GarbageKeyspace = declareKeyspace(Keyspace{Name: "garbage", Prefix: 4, SuffixBytes: 8, hasHints: true})

	// QuarantineKeyspace keeps the bytes of a corrupt record after a write has replaced the record.
	QuarantineKeyspace = declareKeyspace(Keyspace{Name: "quarantine", Prefix: 5, hasHints: true})

	// IndexKeyspace holds the entries of secondary indexes. Their keys have no partition, so that a query
	// needs only one seek: prefix | index id (8 bytes) | IndexEntry.Key.
	IndexKeyspace = declareKeyspace(Keyspace{Name: "index", Prefix: 6})

	// ChangeLogKeyspace holds the entries of change logs: prefix | log id (8 bytes) | sequence (8 bytes).
	ChangeLogKeyspace = declareKeyspace(Keyspace{Name: "change log", Prefix: 7})
)

// Keyspaces lists all keyspaces in the order of their prefixes. It is not modified after package
// initialization.
var Keyspaces []*Keyspace

// declareKeyspace adds ks to keyspaces. It panics unless the prefix is greater than all earlier
// prefixes and below HintFlag, because two keyspaces would otherwise be able to share keys.
func declareKeyspace(ks Keyspace) *Keyspace {
	if n := len(Keyspaces); ks.Prefix >= HintFlag || n > 0 && ks.Prefix <= Keyspaces[n-1].Prefix {
		panic(fmt.Sprintf("storage: keyspace %s cannot have the prefix %d", ks.Name, ks.Prefix))
	}
	Keyspaces = append(Keyspaces, &ks)
	return &ks
}

// LocalPrefix returns the key prefix of all entries of ks that do not belong to hints.
func (ks *Keyspace) LocalPrefix() []byte { return []byte{ks.Prefix} }

// HintPrefix returns the key prefix of all entries of ks that belong to hints, for any owner.
func (ks *Keyspace) HintPrefix() []byte { return []byte{ks.Prefix | HintFlag} }

// AppendOwnerPrefix appends the key prefix of the hints for one owner. If owner is "", it appends
// the prefix of the local entries.
func (ks *Keyspace) AppendOwnerPrefix(dst []byte, owner string) []byte {
	if owner == "" {
		return append(dst, ks.Prefix)
	}
	dst = append(dst, ks.Prefix|HintFlag)
	return append(binary.AppendUvarint(dst, uint64(len(owner))), owner...)
}

// AppendPartitionPrefix is like AppendOwnerPrefix, but narrows the prefix to one partition.
func (ks *Keyspace) AppendPartitionPrefix(dst []byte, owner string, partition uint16) []byte {
	return binary.BigEndian.AppendUint16(ks.AppendOwnerPrefix(dst, owner), partition)
}

// AppendKey appends the database key of k in this keyspace, without the suffix.
func (ks *Keyspace) AppendKey(dst []byte, k Key) []byte {
	return append(ks.AppendPartitionPrefix(dst, k.Hint, k.Partition), k.Name...)
}

// ParseKey splits a database key of this keyspace into its Key and its suffix, which aliases b. It
// accepts only keys that AppendKey can produce from a Key within the store's length limits.
func (ks *Keyspace) ParseKey(b []byte) (k Key, suffix []byte, ok bool) {
	if len(b) == 0 || b[0]&^HintFlag != ks.Prefix {
		return Key{}, nil, false
	}
	rest := b[1:]
	if b[0]&HintFlag != 0 {
		n, size := binary.Uvarint(rest)
		// Accept only the shortest encoding of the length. Otherwise two database keys could stand
		// for the same Key.
		if !ks.hasHints || size <= 0 || n == 0 || n > MaxHintOwnerBytes || size != uvarintBytes(n) || uint64(len(rest)-size) < n {
			return Key{}, nil, false
		}
		k.Hint, rest = string(rest[size:size+int(n)]), rest[size+int(n):]
	}
	nameBytes := len(rest) - 2 - ks.SuffixBytes
	if nameBytes < 1 || nameBytes > MaxNameBytes {
		return Key{}, nil, false
	}
	k.Partition, rest = binary.BigEndian.Uint16(rest), rest[2:]
	k.Name, suffix = string(rest[:nameBytes]), rest[nameBytes:]
	return k, suffix, true
}

// MetadataKey returns the database key of the named metadata entry.
func MetadataKey(name string) []byte { return MetadataKeyspace.AppendKey(nil, Key{Name: name}) }

// RandomRunID returns a random, nonzero run id.
func RandomRunID() (run uint64) {
	// Zero means "no run id" in Config and in FormerRun.
	for run == 0 {
		var b [8]byte
		rand.Read(b[:]) // This never fails.
		run = binary.BigEndian.Uint64(b[:])
	}
	return run
}
