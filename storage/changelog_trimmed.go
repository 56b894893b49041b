package storage

import (
	"hash/crc32"

	"cartwheel/ring"
)

// maxTrimmedBuckets limits the buckets in a trimHistory. A full history starts again, and then vouches for no earlier
// position.
const maxTrimmedBuckets = 16384

// trimHistory remembers which buckets have lost entries to the trimming of a log, so that the readers of the other buckets
// can continue from before the horizon.
//
// The history covers only the entries that this process has written. An earlier process may have run on a newer copy of the
// store, and the proof of that, a position without an entry, disappears when the log is trimmed.
type trimHistory struct {
	// The history vouches for the position start, and for all positions from resumed on. start is the end of the log before
	// the first batch of this process, and resumed is the end after that batch, or 0 until then.
	start, resumed uint64
	last           map[uint64]uint64 // the last trimmed sequence number, by hashBucket
}

// hashBucket identifies a bucket in a trimHistory. A collision can only expire a cursor that would have been valid.
func hashBucket(bucket string) uint64 { return uint64(crc32.ChecksumIEEE([]byte(bucket))) }

// hashBucketOf identifies the bucket of a record's name. Invalid names belong to no bucket that can be read.
func hashBucketOf(name string) uint64 {
	key, err := ring.ParseName(name)
	if err != nil {
		return 0
	}
	return hashBucket(key.Bucket)
}

// noteEnd records that the end of the log has moved.
func (h *trimHistory) noteEnd(before, after uint64) {
	if h.resumed == 0 && after > before {
		h.start, h.resumed = before, after
	}
}

// noteTrim records the last sequence numbers of the buckets whose entries up to the horizon are about to be deleted.
func (h *trimHistory) noteTrim(last map[uint64]uint64, horizon uint64) {
	if h.resumed == 0 || horizon <= h.start {
		return
	}
	if h.last == nil {
		h.last = map[uint64]uint64{}
	}
	for bucket, sequence := range last {
		h.last[bucket] = max(h.last[bucket], sequence)
	}
	if len(h.last) > maxTrimmedBuckets {
		from := max(h.resumed, horizon)
		*h = trimHistory{start: from, resumed: from}
	}
}

// hasKept reports whether it is certain that no entry of the bucket after a position has been trimmed.
func (h *trimHistory) hasKept(bucket, after uint64) bool {
	return h.resumed != 0 && (after == h.start || after >= h.resumed) && h.last[bucket] <= after
}

// HasKeptChanges reports whether a log certainly still has all entries of a bucket that follow the sequence number after,
// although that number is below the log's horizon. log must come from [Store.ChangeLog].
func (s *Store) HasKeptChanges(scope string, log ChangeLog, bucket string, after uint64) bool {
	d := &s.derived
	d.mu.Lock()
	defer d.mu.Unlock()
	current := d.mu.logs[scope]
	return current != nil && current.ID == log.ID && current.trims.hasKept(hashBucket(bucket), after)
}
