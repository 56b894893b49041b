package storage

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"cartwheel/storage/internal/codec"
	"cartwheel/vclock"
)

// HintCount is the number and size of the hints that are stored for one owner.
type HintCount struct {
	Owner string
	Count int64 // number of objects
	Bytes int64 // size of the database keys and encoded records
}

// hintSpace tracks the number and size of the stored hints. A hint is an ordinary record whose key
// includes the owner to which it must be delivered (Dynamo §4.6). A Put or Merge that would grow
// the hints beyond Config.MaxHintBytes fails with ErrHintsFull before a dot is assigned, and the
// caller must then record that the owner has missed a write. Old hints are never evicted to make
// space. Only a Drop removes a hint, after its delivery.
//
// The committer counts a batch's hints when it completes the batch.
type hintSpace struct {
	limit     int64 // Config.MaxHintBytes
	maxInline int   // size of the largest value that is not split into chunks
	refused   atomic.Int64

	mu     sync.Mutex
	owners map[string]HintCount // only owners that have hints
	// byPartition counts the hints of each owner in each partition. It has no zero counts.
	byPartition map[HintedReplica]int64
	changedAt   time.Time // the last change of byPartition, or else when the store was opened
	used        int64     // total bytes; only the committer writes it, and so may read it without mu
}

// HintedReplica identifies an owner's replica of a partition, for which hints are stored.
type HintedReplica struct {
	Owner     string
	Partition uint16
}

// HintedReplicas returns the replicas for which the store has hints, in no particular order. It includes a hint from
// before the hint is acknowledged until after it is dropped.
// If there are none, withoutHints says for how long that has been so.
func (s *Store) HintedReplicas() (replicas []HintedReplica, withoutHints time.Duration) {
	s.hints.mu.Lock()
	defer s.hints.mu.Unlock()

	if len(s.hints.byPartition) == 0 {
		return nil, time.Since(s.hints.changedAt)
	}
	return slices.Collect(maps.Keys(s.hints.byPartition)), 0
}

// add adjusts the number and size of the hints for the owner and the partition of k by the given deltas.
func (h *hintSpace) add(k Key, count, bytes int64) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.changedAt = time.Now()
	owner, replica := k.Hint, HintedReplica{k.Hint, k.Partition}
	if h.byPartition[replica] += count; h.byPartition[replica] <= 0 {
		delete(h.byPartition, replica)
	}
	h.used += bytes
	c := h.owners[owner]
	c.Owner, c.Count, c.Bytes = owner, c.Count+count, c.Bytes+bytes
	if c.Count == 0 {
		// Bytes can remain from a record that was unreadable when it was counted. Release them with
		// the last hint, or the total would never return to 0.
		h.used -= c.Bytes
		delete(h.owners, owner)
		return
	}
	h.owners[owner] = c
}

// Hints returns the number and size of the stored hints per owner, sorted by owner. Owners without
// hints are omitted. A batch is included once its operations complete.
func (s *Store) Hints() []HintCount {
	s.hints.mu.Lock()
	defer s.hints.mu.Unlock()
	byOwner := func(a, b HintCount) int { return strings.Compare(a.Owner, b.Owner) }
	return slices.SortedFunc(maps.Values(s.hints.owners), byOwner)
}

// admitHint returns an error that wraps ErrHintsFull if growing the record r to n bytes would
// exceed Config.MaxHintBytes. It must be called before a dot is assigned or anything is changed. It
// always accepts a local record.
func (h *hintSpace) admitHint(b *batch, r *batchRecord, n int) error {
	growth := h.hintSpaceFor(r.key, n) - r.hintBytes
	// Add up the stored hints, those that the previous batch is writing, and those of this batch.
	used := h.used + b.previousHintBytes + b.hintBytes
	if growth <= 0 || used+growth <= h.limit {
		return nil
	}
	h.refused.Add(1)
	return fmt.Errorf("%w: hints already use %d bytes, and this hint would be %d bytes over the limit of %d",
		ErrHintsFull, used, used+growth-h.limit, h.limit)
}

// hintSpaceFor returns how many bytes a record of n bytes under k counts toward
// Config.MaxHintBytes. The result is 0 for a local record.
func (h *hintSpace) hintSpaceFor(k Key, n int) int64 {
	if k.Hint == "" {
		return 0
	}
	if n+codec.SealBytes <= h.maxInline {
		return inlineRecordSpace(k, n+codec.SealBytes)
	}
	return chunkedRecordSpace(k, chunkCount(n, h.maxInline), uint64(n))
}

// countWrittenHints adds the hint changes of the durable batch b to h. It must run on the
// committer, which adds the hints of unfinished batches to those totals when it admits a hint. On
// another goroutine, a change could be counted twice.
func (h *hintSpace) countWrittenHints(b *batch) {
	for _, r := range b.dirty {
		if r.key.Hint != "" {
			h.countWrittenHint(r)
		}
	}
}

// countWrittenHint updates the number and size of the hints for one owner in h, after a batch
// has created, replaced or dropped the hint r.
func (h *hintSpace) countWrittenHint(r *batchRecord) {
	// A new hint counts as 1 and a dropped hint as -1. A hint that was replaced, or created and
	// dropped in one batch, counts as 0.
	var count int64
	if r.before.size == 0 && r.before.err == nil {
		count++
	}
	if r.record.Object.Missing() {
		count--
	}
	if bytes := r.hintBytes - storedHintSpace(r.key, r.before); count != 0 || bytes != 0 {
		h.add(r.key, count, bytes)
	}
}

// maxRecordSizeAfterPut returns an upper bound on the encoded size of the record after w is applied
// to o.
func maxRecordSizeAfterPut(o vclock.Object, w *vclock.Write) int {
	// The real actor is chosen later, so assume the longest encoding.
	const largest = ^uint64(0)
	return codec.RecordSize(vclock.Record{Actor: vclock.Actor{Run: largest, Epoch: largest}, Object: previewPut(o, w)})
}

// storedHintSpace is like hintSpaceFor, but for a record that was read from the database. For a
// corrupt record the result is an estimate, and any shortfall stays counted until the next Open.
func storedHintSpace(k Key, st storedRecord) int64 {
	switch {
	case k.Hint == "":
		return 0
	// Check this before the errors, because the header gives the size even if a chunk is corrupt.
	case st.head.Count > 0:
		return chunkedRecordSpace(k, st.head.Count, st.head.Length)
	case st.err != nil && st.raw == nil, st.err == nil && st.size == 0:
		return 0 // The record is unreadable or missing.
	case st.err != nil:
		return inlineRecordSpace(k, len(st.raw))
	}
	return inlineRecordSpace(k, st.size+codec.SealBytes)
}

// inlineRecordSpace returns the size of a database entry with the key k and a value of valueBytes.
func inlineRecordSpace(k Key, valueBytes int) int64 { return int64(codec.KeyBytes(k) + valueBytes) }

// chunkedRecordSpace returns the total size of the header and chunk entries of a record of length
// bytes that is split into count chunks.
func chunkedRecordSpace(k Key, count uint32, length uint64) int64 {
	perChunk := int64(codec.KeyBytes(k) + codec.ChunkKeyspace.SuffixBytes + codec.SealBytes)
	return inlineRecordSpace(k, codec.SealBytes+codec.ChunkHeaderBytes) + int64(count)*perChunk + int64(length)
}

// countHints initializes s.hints during Open. It reads the key and size of every hint, and the
// headers of chunked hints.
func (s *Store) countHints() {
	s.hints.owners, s.hints.byPartition = map[string]HintCount{}, map[HintedReplica]int64{}
	err := s.db.At(s.db.LastCommitTS).Iterate(codec.RecordKeyspace.HintPrefix(), nil, func(key, value []byte) bool {
		k, _, ok := codec.RecordKeyspace.ParseKey(key)
		if !ok {
			s.stats.corrupt.Add(1)
			s.log.Error("the key of a hint is corrupt; ignoring the hint")
			return true
		}
		charge := inlineRecordSpace(k, len(value))
		if h := codec.ChunkHeaderIn(key, value); h.Count > 0 {
			charge = chunkedRecordSpace(k, h.Count, h.Length)
		}
		s.hints.add(k, 1, charge)
		return true
	})
	if err != nil { // The store starts anyway, with a count that is too low until the next start.
		s.log.Error("could not count all hints; hints may use more space than their limit", "err", err)
	}
}
