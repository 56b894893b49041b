package storage

import (
	"encoding/binary"
	"math/bits"
	"slices"
	"sync/atomic"
)

const (
	stubBucketBytes = 8 << 10
	stubHeaderBytes = 8 + 2 // the hash of the key, and the length of the stub
	maxStubBytes    = stubBucketBytes / 2
)

// stubTable maps the hash of a key to its sealed stub. The hash selects a bucket, which holds its entries back to back, oldest
// first. A full bucket evicts its oldest entries. The table therefore needs no index, an overwritten stub frees its
// space at once, and the garbage collector follows one pointer per bucket.
type stubTable struct {
	buckets     [][]byte // each grows on demand
	bucketBytes int      // the limit of each bucket
	bytes       int64    // the total capacity of the buckets
	evictions   *atomic.Int64
}

// newStubTable returns a table whose entries take at most limit bytes. It adds the entries that it evicts to evictions.
func newStubTable(limit int64, evictions *atomic.Int64) stubTable {
	return stubTable{buckets: make([][]byte, max(1, limit/stubBucketBytes)), bucketBytes: int(min(limit, stubBucketBytes)), evictions: evictions}
}

// stubEntryBytes returns the length of the first entry in b. A corrupt length can swallow the rest of b, but no more.
func stubEntryBytes(b []byte) int {
	if len(b) < stubHeaderBytes {
		return len(b)
	}
	return min(len(b), stubHeaderBytes+int(binary.NativeEndian.Uint16(b[8:])))
}

// find returns the bucket for hash and the position of its entry. If there is no entry, start equals end.
func (t *stubTable) find(hash uint64) (bucket *[]byte, start, end int) {
	i, _ := bits.Mul64(hash, uint64(len(t.buckets)))
	for b := t.buckets[i]; start+stubHeaderBytes <= len(b); start = end {
		if end = start + stubEntryBytes(b[start:]); binary.NativeEndian.Uint64(b[start:]) == hash {
			break
		}
	}
	return &t.buckets[i], start, end
}

// get returns a copy of the stub for hash, or nil if there is none.
func (t *stubTable) get(hash uint64) []byte {
	if bucket, start, end := t.find(hash); start < end {
		return slices.Clone((*bucket)[start+stubHeaderBytes : end])
	}
	return nil
}

// set stores a copy of stub under hash. If stub is nil or too large, set removes the hash instead.
func (t *stubTable) set(hash uint64, stub []byte) {
	bucket, start, end := t.find(hash)
	*bucket = slices.Delete(*bucket, start, end)
	b, size := *bucket, stubHeaderBytes+len(stub)
	if stub == nil || size > min(maxStubBytes, t.bucketBytes) {
		return
	}
	for ; len(b)+size > t.bucketBytes; t.evictions.Add(1) {
		b = slices.Delete(b, 0, stubEntryBytes(b))
	}
	if needed := len(b) + size; needed > cap(b) {
		b = append(make([]byte, 0, min(t.bucketBytes, needed+needed/4)), b...)
		t.bytes += int64(cap(b) - cap(*bucket))
	}
	*bucket = append(binary.NativeEndian.AppendUint16(binary.NativeEndian.AppendUint64(b, hash), uint16(len(stub))), stub...)
}

func (t *stubTable) clear() {
	clear(t.buckets)
	t.bytes = 0
}
