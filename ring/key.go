package ring

import (
	"encoding/binary"
	"errors"
	"fmt"
	"strings"

	"github.com/cespare/xxhash/v2"
)

// DefaultType is the bucket type of keys that do not specify one.
const DefaultType = "default"

// A Key identifies one object. The strings may contain arbitrary bytes. An empty Type means
// DefaultType, but ParseName never returns an empty Type.
type Key struct {
	Type, Bucket, Key string
}

// Name returns the canonical encoding of k, which is the form that nodes hash, store and send:
//
//	uvarint(len(type)) type uvarint(len(bucket)) bucket key
//
// Different keys have different names, except that an empty Type equals DefaultType.
func (k Key) Name() string {
	if k.Type == "" {
		k.Type = DefaultType
	}
	var length [binary.MaxVarintLen64]byte
	var b strings.Builder // String does not copy the bytes
	b.Grow(2*binary.MaxVarintLen16 + len(k.Type) + len(k.Bucket) + len(k.Key))
	b.Write(length[:binary.PutUvarint(length[:], uint64(len(k.Type)))])
	b.WriteString(k.Type)
	b.Write(length[:binary.PutUvarint(length[:], uint64(len(k.Bucket)))])
	b.WriteString(k.Bucket)
	b.WriteString(k.Key)
	return b.String()
}

// ParseName is the inverse of [Key.Name], and accepts exactly the strings that Name returns. The
// fields of the result alias name. The caller is responsible for length limits.
func ParseName(name string) (Key, error) {
	typ, rest, err := cutPrefixed(name)
	if err != nil {
		return Key{}, fmt.Errorf("ring: parse the bucket type of a name: %w", err)
	}
	if typ == "" {
		return Key{}, errors.New("ring: parse a name: the bucket type is empty")
	}
	bucket, key, err := cutPrefixed(rest)
	if err != nil {
		return Key{}, fmt.Errorf("ring: parse the bucket of a name: %w", err)
	}
	return Key{Type: typ, Bucket: bucket, Key: key}, nil
}

// BucketOf returns "TYPE/BUCKET" for a result of [Key.Name], or "unknown" for any other text. Logs and status
// reports show it instead of the name, because a key can be a secret.
func BucketOf(name string) string {
	k, err := ParseName(name)
	if err != nil {
		return "unknown"
	}
	return k.Type + "/" + k.Bucket
}

// cutPrefixed splits s into a first part, which is prefixed with its length as a uvarint, and the
// rest.
func cutPrefixed(s string) (part, rest string, err error) {
	length, n := binary.Uvarint([]byte(s[:min(len(s), binary.MaxVarintLen64)]))
	switch {
	case n == 0:
		return "", "", errors.New("the length prefix is truncated")
	case n < 0:
		return "", "", errors.New("the length prefix exceeds 64 bits")
	case n > 1 && s[n-1] == 0:
		// A varint that ends in a zero byte has a shorter form. Accepting it would give one object
		// two names.
		return "", "", errors.New("the length prefix is not in its shortest form")
	}
	s = s[n:]
	if length > uint64(len(s)) {
		return "", "", fmt.Errorf("the length is %d, but only %d bytes are left", length, len(s))
	}
	return s[:length], s[length:], nil
}

// Hash returns a 64-bit hash of a cluster UUID and a key's name, which binds a context to one
// object of one cluster. Different inputs collide with a probability of 2^-64. The hash guards
// against mistakes, not against forgery.
func Hash(cluster, name string) uint64 {
	// The length prefix distinguishes ("ab", "c") from ("a", "bc").
	var length [8]byte
	binary.BigEndian.PutUint64(length[:], uint64(len(cluster)))
	var d xxhash.Digest
	d.Reset()
	// Writes to a Digest never return an error.
	_, _ = d.Write(length[:])
	_, _ = d.WriteString(cluster)
	_, _ = d.WriteString(name)
	return d.Sum64()
}
