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

// HintCount says how much is stored for one owner.
type HintCount struct {
	Owner string
	Count int64 // objects
	Bytes int64 // keys and encoded records in the database
}

// hintSpace counts the hints. A hint is a record like any other, under the key of the owner that it
// waits for (Dynamo §4.6). All hints together may take Config.MaxHintBytes. When they do, a Put or
// Merge that needs more fails with ErrHintsFull before anything is minted, and the caller has to
// note that the owner missed a write. Hints never make room by age: they go by Drop alone, when
// their owner has them.
//
// The committer counts a batch when it answers that batch.
type hintSpace struct {
	mu     sync.Mutex
	owners map[string]HintCount // only owners that have hints
	used   int64                // bytes of all hints; only the committer writes, and may read without the lock
}

// add changes the count of one owner's hints.
func (h *hintSpace) add(owner string, count, bytes int64) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.used += bytes
	c := h.owners[owner]
	c.Owner, c.Count, c.Bytes = owner, c.Count+count, c.Bytes+bytes
	if c.Count == 0 {
		// Bytes may be left of a record that could not be read when it was counted.
		// Without this the space of that record would stay taken, and the sum would never return to
		// 0.
		h.used -= c.Bytes
		delete(h.owners, owner)
		return
	}
	h.owners[owner] = c
}

// Hints returns the stored hints per owner, sorted by owner. Owners without hints are left out. A
// batch is counted when its operations are answered.
func (s *Store) Hints() []HintCount {
	s.hints.mu.Lock()
	defer s.hints.mu.Unlock()
	byOwner := func(a, b HintCount) int { return strings.Compare(a.Owner, b.Owner) }
	return slices.SortedFunc(maps.Values(s.hints.owners), byOwner)
}

// admitHint decides, before anything is minted or changed, whether the record of r may grow to n
// bytes. An own record always may.
func (s *Store) admitHint(b *batch, r *batchRecord, n int) error {
	growth := s.hintCharge(r.key, n) - r.charge
	// Hints that are counted, those that the previous batch is writing, and those of this batch.
	used := s.hints.used + b.previousHints + b.hints
	if growth <= 0 || used+growth <= s.cfg.MaxHintBytes {
		return nil
	}
	s.stats.hintsRefused.Add(1)
	return fmt.Errorf("%w: hints already use %d bytes, and this hint would be %d bytes over the limit of %d",
		ErrHintsFull, used, used+growth-s.cfg.MaxHintBytes, s.cfg.MaxHintBytes)
}

// recordSize returns the length of a record's encoding.
func recordSize(r vclock.Record) int { return 8 + uvarintBytes(r.Actor.Epoch) + r.Object.Size() }

// previewSize returns the largest size that a put can give the record.
func previewSize(o vclock.Object, w *vclock.Write) int {
	// The real actor is drawn later. This one has the longest encoding, so the space is enough for
	// any.
	const largest = ^uint64(0)
	return recordSize(vclock.Record{Actor: vclock.Actor{Run: largest, Epoch: largest}, Object: preview(o, w)})
}

// hintCharge returns how much of the space for hints a record of n bytes takes under k; 0 for an
// own record.
func (s *Store) hintCharge(k Key, n int) int64 {
	if k.Hint == "" {
		return 0
	}
	if n+sealBytes <= s.limits.inline {
		return inlineCharge(k, n+sealBytes)
	}
	return chunkedCharge(k, chunkCount(n, s.limits.inline), uint64(n))
}

// storedCharge returns how much of the space for hints a stored record takes. For a corrupt record
// this is an estimate. What it took before and takes no longer stays counted until the next Open.
func storedCharge(k Key, st stored) int64 {
	switch {
	case k.Hint == "":
		return 0
	// This comes before the errors: if a chunk is damaged, the head still tells the size.
	case st.head.count > 0:
		return chunkedCharge(k, st.head.count, st.head.length)
	case st.err != nil && st.raw == nil, st.err == nil && st.size == 0:
		return 0 // unreadable, or missing
	case st.err != nil:
		return inlineCharge(k, len(st.raw))
	}
	return inlineCharge(k, st.size+sealBytes)
}

func inlineCharge(k Key, valueBytes int) int64 { return int64(keyBytes(k) + valueBytes) }

func chunkedCharge(k Key, count uint32, length uint64) int64 {
	perChunk := int64(keyBytes(k) + chunkKeyspace.suffixBytes + sealBytes)
	return inlineCharge(k, sealBytes+headBytes) + int64(count)*perChunk + int64(length)
}

// countHints fills s.hints when the store opens. It reads the keys and sizes of all hints, and the
// heads of those in chunks.
func (s *Store) countHints() {
	s.hints.owners = map[string]HintCount{}
	// See recoverRead. The store starts all the same: the count is too small until the next start.
	defer func() {
		if p := recover(); p != nil {
			s.log.Error("could not count all hints; hints may use more space than their limit", "err", fmt.Sprint(p))
		}
	}()
	txn := s.db.NewTransactionAt(s.last, false)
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
		charge := inlineCharge(k, int(it.Item().ValueSize()))
		// A value of this length may be a head. Only then it is worth reading.
		if it.Item().ValueSize() == sealBytes+headBytes {
			if h, err := readHead(it.Item()); err == nil {
				charge = chunkedCharge(k, h.count, h.length)
			}
		}
		s.hints.add(k.Hint, 1, charge)
	}
}

func readHead(item *badger.Item) (head, error) {
	value, err := item.ValueCopy(nil)
	if err != nil {
		return head{}, err
	}
	form, body, err := unseal(item.Key(), value)
	if err == nil && form != formHead {
		err = fmt.Errorf("%w: expected a chunk header, found entry type %d", ErrCorrupt, form)
	}
	if err != nil {
		return head{}, err
	}
	return decodeHead(body)
}
