package storage

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"

	"cartwheel/vclock"

	"github.com/dgraph-io/badger/v4"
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
	mu     sync.Mutex
	owners map[string]HintCount // only owners that have hints
	// byPartition counts the hints of each owner in each partition. It has no zero counts.
	byPartition map[HintedReplica]int64
	used        int64 // total bytes; only the committer writes it, and so may read it without mu
}

// HintedReplica identifies an owner's replica of a partition, for which hints are stored.
type HintedReplica struct {
	Owner     string
	Partition uint16
}

// HintedReplicas returns the replicas for which the store has hints, in no particular order. It includes a hint from
// before the hint is acknowledged until after it is dropped.
func (s *Store) HintedReplicas() []HintedReplica {
	s.hints.mu.Lock()
	defer s.hints.mu.Unlock()
	return slices.Collect(maps.Keys(s.hints.byPartition))
}

// add adjusts the number and size of the hints for the owner and the partition of k by the given deltas.
func (h *hintSpace) add(k Key, count, bytes int64) {
	h.mu.Lock()
	defer h.mu.Unlock()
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
func (s *Store) admitHint(b *batch, r *batchRecord, n int) error {
	growth := s.hintSpaceFor(r.key, n) - r.hintBytes
	// Add up the stored hints, those that the previous batch is writing, and those of this batch.
	used := s.hints.used + b.previousHintBytes + b.hintBytes
	if growth <= 0 || used+growth <= s.cfg.MaxHintBytes {
		return nil
	}
	s.stats.hintsRefused.Add(1)
	return fmt.Errorf("%w: hints already use %d bytes, and this hint would be %d bytes over the limit of %d",
		ErrHintsFull, used, used+growth-s.cfg.MaxHintBytes, s.cfg.MaxHintBytes)
}

// recordSize returns the length of a record's encoding.
func recordSize(r vclock.Record) int { return 8 + uvarintBytes(r.Actor.Epoch) + r.Object.Size() }

// maxRecordSizeAfterPut returns an upper bound on the encoded size of the record after w is applied
// to o.
func maxRecordSizeAfterPut(o vclock.Object, w *vclock.Write) int {
	// The real actor is chosen later, so assume the longest encoding.
	const largest = ^uint64(0)
	return recordSize(vclock.Record{Actor: vclock.Actor{Run: largest, Epoch: largest}, Object: previewPut(o, w)})
}

// hintSpaceFor returns how many bytes a record of n bytes under k counts toward
// Config.MaxHintBytes. The result is 0 for a local record.
func (s *Store) hintSpaceFor(k Key, n int) int64 {
	if k.Hint == "" {
		return 0
	}
	if n+sealBytes <= s.limits.inline {
		return inlineRecordSpace(k, n+sealBytes)
	}
	return chunkedRecordSpace(k, chunkCount(n, s.limits.inline), uint64(n))
}

// storedHintSpace is like hintSpaceFor, but for a record that was read from the database. For a
// corrupt record the result is an estimate, and any shortfall stays counted until the next Open.
func storedHintSpace(k Key, st storedRecord) int64 {
	switch {
	case k.Hint == "":
		return 0
	// Check this before the errors, because the header gives the size even if a chunk is corrupt.
	case st.head.count > 0:
		return chunkedRecordSpace(k, st.head.count, st.head.length)
	case st.err != nil && st.raw == nil, st.err == nil && st.size == 0:
		return 0 // The record is unreadable or missing.
	case st.err != nil:
		return inlineRecordSpace(k, len(st.raw))
	}
	return inlineRecordSpace(k, st.size+sealBytes)
}

// inlineRecordSpace returns the size of a database entry with the key k and a value of valueBytes.
func inlineRecordSpace(k Key, valueBytes int) int64 { return int64(keyBytes(k) + valueBytes) }

// chunkedRecordSpace returns the total size of the header and chunk entries of a record of length
// bytes that is split into count chunks.
func chunkedRecordSpace(k Key, count uint32, length uint64) int64 {
	perChunk := int64(keyBytes(k) + chunkKeyspace.suffixBytes + sealBytes)
	return inlineRecordSpace(k, sealBytes+chunkHeaderBytes) + int64(count)*perChunk + int64(length)
}

// countHints initializes s.hints during Open. It reads the key and size of every hint, and the
// headers of chunked hints.
func (s *Store) countHints() {
	s.hints.owners, s.hints.byPartition = map[string]HintCount{}, map[HintedReplica]int64{}
	// Badger can panic on a corrupt block (see recoverRead). The store starts anyway, with a count
	// that is too low until the next start.
	defer func() {
		if p := recover(); p != nil {
			s.log.Error("could not count all hints; hints may use more space than their limit", "err", fmt.Sprint(p))
		}
	}()
	txn := s.db.NewTransactionAt(s.lastCommitTS, false)
	defer txn.Discard()
	it := txn.NewIterator(badger.IteratorOptions{Prefix: recordKeyspace.hintPrefix()})
	defer it.Close()
	for it.Rewind(); it.Valid(); it.Next() {
		k, _, ok := recordKeyspace.parseKey(it.Item().Key())
		if !ok {
			s.stats.corrupt.Add(1)
			s.log.Error("the key of a hint is corrupt; ignoring the hint",
				"key", fmt.Sprintf("%q", it.Item().Key()))
			continue
		}
		charge := inlineRecordSpace(k, int(it.Item().ValueSize()))
		// Only a value of this length can be a chunk header, so other values need not be read.
		if it.Item().ValueSize() == sealBytes+chunkHeaderBytes {
			if h, err := readChunkHeader(it.Item()); err == nil {
				charge = chunkedRecordSpace(k, h.count, h.length)
			}
		}
		s.hints.add(k, 1, charge)
	}
}

// readChunkHeader verifies the value of item and decodes it as a chunk header.
func readChunkHeader(item *badger.Item) (chunkHeader, error) {
	value, err := item.ValueCopy(nil)
	if err != nil {
		return chunkHeader{}, err
	}
	form, body, err := unseal(item.Key(), value)
	if err == nil && form != formChunkHeader {
		err = fmt.Errorf("%w: expected a chunk header, found entry type %d", ErrCorrupt, form)
	}
	if err != nil {
		return chunkHeader{}, err
	}
	return decodeChunkHeader(body)
}
