package listing

import (
	"encoding/binary"
	"errors"
	"fmt"

	"cartwheel/ring"
)

// A mode says what a page has.
type mode uint8

const (
	keysInTurn   mode = iota // the keys of one partition after the other
	keysSorted               // the keys of all partitions, merged and sorted
	buckets                  // the buckets of all partitions, merged, in the order of their records
	countKeys                // the number of keys, of one partition after the other
	keysVersions             // like keysSorted with deleted keys, each followed by the versions of its object

	modes
)

// inTurn reports whether partitions are read one after the other, not merged.
func (m mode) inTurn() bool { return m == keysInTurn || m == countKeys }

// A space is the range of names that a query is about. All of them begin with base. The rest of a
// name is a key, or for buckets
//
//	uvarint(len(bucket)) bucket key
//
// Records lie in the order of these strings, so buckets come by length first; see bucketOf.
type space struct {
	base    string
	buckets bool
	prefix  string
	low     string // the lowest name that can match, by prefix and start
}

func newSpace(m mode, typ, bucket, prefix, start string) space {
	s := space{buckets: m == buckets, prefix: prefix, low: max(prefix, start)}
	s.base = ring.Key{Type: typ, Bucket: bucket}.Name()
	if s.buckets {
		s.base = s.base[:len(s.base)-1] // without the length of the empty bucket
	}
	return s
}

// first returns where a walk begins.
func (s *space) first() string {
	if s.buckets {
		return ""
	}
	return s.low
}

// An act says what to do with a record.
type act uint8

const (
	take act = iota // list its name, if the object lives
	skip            // go on at the bound that step returns: nothing before it matches
	stop            // nothing matches from here on
)

var errName = errors.New("listing: a record has an invalid name")

// step decides about a record by its suffix, the part of its name after base. With take it returns
// the entry to list, which aliases suffix. With skip it returns the bound to go on at.
func (s *space) step(suffix []byte) (do act, entry []byte, next string, err error) {
	if !s.buckets {
		if !hasPrefix(suffix, s.prefix) {
			return stop, nil, "", nil // the walk began at or above the prefix
		}
		return take, suffix, "", nil
	}
	length, n := binary.Uvarint(suffix)
	if n <= 0 || length > uint64(len(suffix)-n) {
		return stop, nil, "", fmt.Errorf("%w: %.64q", errName, suffix)
	}
	whole := suffix[:n+int(length)]
	bucket := whole[n:]
	switch {
	case string(bucket) >= s.low && hasPrefix(bucket, s.prefix):
		return take, whole, "", nil
	case string(bucket) > s.low: // beyond the prefix: go on with longer buckets
		return skip, nil, successor(string(suffix[:n])), nil
	case len(bucket) <= len(s.low) && string(bucket) == s.low[:len(bucket)]: // too short to reach low
		return skip, nil, successor(string(whole)), nil
	}
	return skip, nil, string(suffix[:n]) + s.low, nil
}

// past returns the lowest bound above all records of an entry.
func (s *space) past(entry string) string {
	if s.buckets {
		return successor(entry)
	}
	return entry + "\x00"
}

// entryAt returns the entry of the bucket that a bound lies in, or "" if it lies in none.
func (s *space) entryAt(bound string) string {
	length, n := binary.Uvarint([]byte(bound[:min(len(bound), binary.MaxVarintLen64)]))
	if n <= 0 || length > uint64(len(bound)-n) {
		return ""
	}
	return bound[:n+int(length)]
}

// hasPrefix is bytes.HasPrefix without a conversion that may allocate.
func hasPrefix(b []byte, prefix string) bool {
	return len(b) >= len(prefix) && string(b[:len(prefix)]) == prefix
}

// successor returns the lowest string above all strings that begin with s. s must have a byte below
// 255, as the length of a bucket always has.
func successor(s string) string {
	for i := len(s) - 1; i >= 0; i-- {
		if s[i] < 0xff {
			return s[:i] + string([]byte{s[i] + 1})
		}
	}
	return s + "\xff"
}

// bucketOf returns the bucket of an entry.
func bucketOf(entry string) string {
	_, n := binary.Uvarint([]byte(entry[:min(len(entry), binary.MaxVarintLen64)]))
	return entry[max(n, 0):]
}
