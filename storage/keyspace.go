package storage

import (
	"encoding/binary"
	"fmt"
)

// Keyspace is the range of database keys that holds one kind of entry. All keys of a keyspace start
// with its prefix byte. A local entry has the key
//
//	prefix | partition (2 bytes, big endian) | name | suffix
//
// so the entries of a partition form one contiguous range. An entry that belongs to a hint has the key
//
//	prefix + hintFlag | length of owner (uvarint) | owner | partition | name | suffix
//
// so the hints for an owner form one range, which is sorted by partition.
type Keyspace struct {
	name        string
	prefix      byte // from 1 to 127; 0 is the anchor
	suffixBytes int  // fixed length of the suffix
	// hasHints is set if the keyspace has a second range for hints, under prefix + hintFlag.
	hasHints bool
	// holdsObjects is set if the entries contain objects or parts of objects. When a corrupt table
	// block overlaps such a keyspace, the store reports that the block's partitions have lost data.
	holdsObjects bool
}

// hintFlag is set in the first byte of every key that belongs to a hint. Hints therefore sort after
// all other keys.
const hintFlag byte = 0x80

// To add a kind of entry, declare its keyspace here. The prefixes and suffixes are part of the disk
// format, so never change them or reuse a prefix.
var (
	// metadataKeyspace holds the store's own metadata, such as its run id, in partition 0.
	metadataKeyspace = declareKeyspace(Keyspace{name: "metadata", prefix: 1})

	// recordKeyspace holds each record, or only the header of a record that is split into chunks.
	recordKeyspace = declareKeyspace(Keyspace{name: "record", prefix: 2, hasHints: true, holdsObjects: true})

	// chunkKeyspace holds the chunks of large records. The suffix is the generation (8 bytes) and the
	// chunk's index (4 bytes).
	chunkKeyspace = declareKeyspace(Keyspace{name: "chunk", prefix: 3, suffixBytes: 8 + 4, hasHints: true, holdsObjects: true})

	// garbageKeyspace lists the generations of chunks that no header refers to, so that Open can
	// delete those chunks after a crash. The suffix is the generation.
	garbageKeyspace = declareKeyspace(Keyspace{name: "garbage", prefix: 4, suffixBytes: 8, hasHints: true})

	// quarantineKeyspace keeps the bytes of a corrupt record after a write has replaced the record.
	quarantineKeyspace = declareKeyspace(Keyspace{name: "quarantine", prefix: 5, hasHints: true})

	// indexKeyspace holds the entries of secondary indexes. Their keys have no partition, so that a query
	// needs only one seek: prefix | index id (8 bytes) | IndexEntry.Key.
	indexKeyspace = declareKeyspace(Keyspace{name: "index", prefix: 6})

	// changeLogKeyspace holds the entries of change logs: prefix | log id (8 bytes) | sequence (8 bytes).
	changeLogKeyspace = declareKeyspace(Keyspace{name: "change log", prefix: 7})
)

// keyspaces lists all keyspaces in the order of their prefixes. It is not modified after package
// initialization.
var keyspaces []*Keyspace

// declareKeyspace adds ks to keyspaces. It panics unless the prefix is greater than all earlier
// prefixes and below hintFlag, because two keyspaces would otherwise be able to share keys.
func declareKeyspace(ks Keyspace) *Keyspace {
	if n := len(keyspaces); ks.prefix >= hintFlag || n > 0 && ks.prefix <= keyspaces[n-1].prefix {
		panic(fmt.Sprintf("storage: keyspace %s cannot have the prefix %d", ks.name, ks.prefix))
	}
	keyspaces = append(keyspaces, &ks)
	return &ks
}

// localPrefix returns the key prefix of all entries of ks that do not belong to hints.
func (ks *Keyspace) localPrefix() []byte { return []byte{ks.prefix} }

// hintPrefix returns the key prefix of all entries of ks that belong to hints, for any owner.
func (ks *Keyspace) hintPrefix() []byte { return []byte{ks.prefix | hintFlag} }

// appendOwnerPrefix appends the key prefix of the hints for one owner. If owner is "", it appends
// the prefix of the local entries.
func (ks *Keyspace) appendOwnerPrefix(dst []byte, owner string) []byte {
	if owner == "" {
		return append(dst, ks.prefix)
	}
	dst = append(dst, ks.prefix|hintFlag)
	return append(binary.AppendUvarint(dst, uint64(len(owner))), owner...)
}

// appendPartitionPrefix is like appendOwnerPrefix, but narrows the prefix to one partition.
func (ks *Keyspace) appendPartitionPrefix(dst []byte, owner string, partition uint16) []byte {
	return binary.BigEndian.AppendUint16(ks.appendOwnerPrefix(dst, owner), partition)
}

// appendKey appends the database key of k in this keyspace, without the suffix.
func (ks *Keyspace) appendKey(dst []byte, k Key) []byte {
	return append(ks.appendPartitionPrefix(dst, k.Hint, k.Partition), k.Name...)
}

// parseKey splits a database key of this keyspace into its Key and its suffix, which aliases b. It
// accepts only keys that appendKey can produce from a Key within the store's length limits.
func (ks *Keyspace) parseKey(b []byte) (k Key, suffix []byte, ok bool) {
	if len(b) == 0 || b[0]&^hintFlag != ks.prefix {
		return Key{}, nil, false
	}
	rest := b[1:]
	if b[0]&hintFlag != 0 {
		n, size := binary.Uvarint(rest)
		// Accept only the shortest encoding of the length. Otherwise two database keys could stand
		// for the same Key.
		if !ks.hasHints || size <= 0 || n == 0 || n > maxHintOwnerBytes || size != uvarintBytes(n) || uint64(len(rest)-size) < n {
			return Key{}, nil, false
		}
		k.Hint, rest = string(rest[size:size+int(n)]), rest[size+int(n):]
	}
	nameBytes := len(rest) - 2 - ks.suffixBytes
	if nameBytes < 1 || nameBytes > maxNameBytes {
		return Key{}, nil, false
	}
	k.Partition, rest = binary.BigEndian.Uint16(rest), rest[2:]
	k.Name, suffix = string(rest[:nameBytes]), rest[nameBytes:]
	return k, suffix, true
}
