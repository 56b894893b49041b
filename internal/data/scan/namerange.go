package scan

import (
	"encoding/binary"
	"errors"
	"fmt"

	"cartwheel/ring"
)

// A nameRange is the range of record names that a query selects. All these names start with base.
// In a list of keys, the rest of a name is the key. In a list of buckets, it is
//
//	uvarint(len(bucket)) bucket key
//
// Records are stored in bytewise order of their names, so buckets are ordered by length first.
//
// An entry is the part of a name that a page contains: a key, or a bucket with its length (see
// bucketOf). A bound is a position between names, without base.
type nameRange struct {
	base    string
	buckets bool
	prefix  string
	low     string // the lowest key or bucket that satisfies both prefix and start
}

// newNameRange returns the range of record names for a list of a bucket's keys, or of a type's
// buckets in mode bucketNames. It selects the keys or buckets that have the prefix and do not sort
// before start. In mode records, the range has no base, and start is a whole name.
func newNameRange(m mode, typ, bucket, prefix, start string) nameRange {
	switch {
	case m == indexHits:
		return nameRange{low: start}
	case m == records && bucket != "":
		prefix = ring.Key{Type: typ, Bucket: bucket, Key: prefix}.Name()
		fallthrough
	case m == records:
		return nameRange{prefix: prefix, low: max(prefix, start)}
	}

	s := nameRange{buckets: m == bucketNames, prefix: prefix, low: max(prefix, start)}
	s.base = ring.Key{Type: typ, Bucket: bucket}.Name()
	if s.buckets {
		s.base = s.base[:len(s.base)-1] // Remove the length of the empty bucket name.
	}
	return s
}

// commonPrefix returns the prefix that all record names in the range share.
func (s *nameRange) commonPrefix() string {
	if s.buckets {
		return s.base // The length of a bucket's name precedes the query's prefix.
	}
	return s.base + s.prefix
}

// firstBound returns the position, relative to s.base, at which the scan of a partition starts.
// That is the lowest key that can match, or "" in a list of buckets.
func (s *nameRange) firstBound() string {
	if s.buckets {
		return ""
	}
	return s.low
}

// An action tells a walk how to handle a record.
type action uint8

const (
	actionList action = iota // list the record if its object is live
	actionSkip               // seek to the returned bound, because nothing before it matches
	actionStop               // stop, because no later record matches
)

var errInvalidName = errors.New("scan: a record has an invalid name")

// matchRecord decides how a walk handles a record, given the part of its name after base. With
// actionList it returns the entry to list, which aliases suffix. With actionSkip it returns the
// bound at which to continue.
func (s *nameRange) matchRecord(suffix []byte) (act action, entry []byte, next string, err error) {
	if !s.buckets {
		if !hasPrefix(suffix, s.prefix) {
			return actionStop, nil, "", nil // The walk started at or above the prefix, so it has passed all matches.
		}
		return actionList, suffix, "", nil
	}
	length, n := binary.Uvarint(suffix)
	if n <= 0 || length > uint64(len(suffix)-n) {
		return actionStop, nil, "", fmt.Errorf("%w: %.64q", errInvalidName, suffix)
	}
	withLength := suffix[:n+int(length)]
	bucket := withLength[n:]
	switch {
	case string(bucket) >= s.low && hasPrefix(bucket, s.prefix):
		return actionList, withLength, "", nil
	case string(bucket) > s.low: // The bucket is past the prefix, so continue with longer buckets.
		return actionSkip, nil, prefixEnd(string(suffix[:n])), nil
	// The bucket is a proper prefix of low, so skip only this bucket.
	case len(bucket) <= len(s.low) && string(bucket) == s.low[:len(bucket)]:
		return actionSkip, nil, prefixEnd(string(withLength)), nil
	}
	return actionSkip, nil, string(suffix[:n]) + s.low, nil
}

// boundAfter returns the scan position directly after entry. If entry is a length-prefixed bucket
// name instead of a key, the position is after all keys of that bucket.
func (s *nameRange) boundAfter(entry string) string {
	if s.buckets {
		return prefixEnd(entry)
	}
	return entry + "\x00"
}

// entryAt returns the length-prefixed bucket name at the start of bound, which is a scan position.
// It returns "" if bound does not start with a complete bucket name.
func (s *nameRange) entryAt(bound string) string {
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

// prefixEnd returns the lowest string that is greater than all strings with the prefix s. s must
// contain a byte below 255, as the encoded length of a bucket name always does.
func prefixEnd(s string) string {
	for i := len(s) - 1; i >= 0; i-- {
		if s[i] < 0xff {
			return s[:i] + string([]byte{s[i] + 1})
		}
	}
	return s + "\xff"
}

// bucketOf returns the bucket name of an entry by removing its length prefix.
func bucketOf(entry string) string {
	_, n := binary.Uvarint([]byte(entry[:min(len(entry), binary.MaxVarintLen64)]))
	return entry[max(n, 0):]
}
