package crdt

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"slices"
	"sync"
	"time"

	"cartwheel/vclock"
)

// History remembers the requests that a replica has seen recently, for all of its keys. A busy key fills its ledger
// within milliseconds, whereas a retry may arrive after seconds, and the other attempt of a request only after a network
// partition has healed.
//
// There are two generations. When the younger generation is full, it replaces the older one. Only one goroutine may add to
// a History, but others may call [KeyHistory.Knows] meanwhile.
type History struct {
	limit int

	mu             sync.Mutex
	younger, older map[uint64]seenRequest

	// These are the latest times of the requests in the generations, and of those that have been dropped, in Unix milliseconds.
	youngerUntil, olderUntil, forgottenUntil int64
}

// seenRequest is the attempt of a request that has the lowest dot among those that the replica has seen.
type seenRequest struct {
	dot      vclock.Dot
	checksum uint32
}

// NewHistory returns a History that remembers between limit and twice as many requests, in about 48 bytes each.
func NewHistory(limit int) *History {
	return &History{limit: limit, younger: map[uint64]seenRequest{}, older: map[uint64]seenRequest{}}
}

// ForgottenUntil returns the time of the latest request that the history has dropped, in Unix milliseconds, or 0.
func (h *History) ForgottenUntil() int64 {
	h.mu.Lock()
	defer h.mu.Unlock()

	return h.forgottenUntil
}

// KeyHistory is the part of a [History] that concerns one key.
type KeyHistory struct {
	history *History
	key     uint64
}

// ForKey returns the history of the key with the given hash.
func (h *History) ForKey(hash uint64) KeyHistory { return KeyHistory{h, hash} }

// Knows reports whether the history remembers that the request has been applied to the object with the given clock.
func (k KeyHistory) Knows(id vclock.RequestID, clock vclock.Clock) bool {
	_, ok := k.recall(hashRequest(id), clock)
	return ok
}

// recall returns a remembered request if it is a part of the object with the given clock. The object lacks a remembered
// request if the record has since been lost or reaped.
func (k KeyHistory) recall(request uint64, clock vclock.Clock) (seenRequest, bool) {
	if k.history == nil {
		return seenRequest{}, false
	}

	k.history.mu.Lock()
	defer k.history.mu.Unlock()

	seen, ok := k.history.younger[k.key^request]
	if !ok {
		seen, ok = k.history.older[k.key^request]
	}
	return seen, ok && clock.Covers(seen.dot)
}

func (k KeyHistory) remember(e *ledgerEntry) {
	h := k.history
	h.mu.Lock()
	defer h.mu.Unlock()

	if len(h.younger) >= h.limit {
		clear(h.older)
		h.younger, h.older = h.older, h.younger
		h.forgottenUntil = h.olderUntil
		h.olderUntil = h.youngerUntil
	}
	h.youngerUntil = max(h.youngerUntil, e.time)
	h.younger[k.key^e.request] = seenRequest{e.dot, e.checksum}
}

// Observe examines the operations that a record has gained since its clock was before, and remembers their requests if
// remember is set. If another attempt of such a request is known and both still count, Observe returns a write that
// cancels the duplicates. The replica must add that write to the record with [AddCorrection]. Waiting for the next
// operation would be too late, because by then the other attempt may have left the ledger.
//
// The write is a tombstone whose state has only cancellations. It replaces no state and keeps no value alive, so even a
// stale replica may add it.
func (k KeyHistory) Observe(before vclock.Clock, o vclock.Object, remember bool) (correction vclock.Write, needed bool) {
	t := TypeOf(o)
	if t == None {
		return correction, false
	}
	var duplicates []cancellation
	var joined *state // without the ledgers, which are large on a key with many duplicates
	searches, mustJoin := 0, false
	for i := range o.Siblings {
		if s := &o.Siblings[i]; s.ContentType == t.ContentType() && !before.Covers(s.Dot) {
			visitNewRequests(encodedState(s), t, before, func(e *ledgerEntry) {
				seen, known := k.recall(e.request, o.Clock)
				if known && seen.dot != e.dot && seen.checksum == e.checksum && len(e.increments) > 0 {
					if joined == nil {
						joined = joinAll(t, o, valueSections)
					}
					duplicates = joined.appendDuplicates(duplicates, e, seen.dot)
				}
				if remember && (!known || seen.checksum == e.checksum && e.dot.Compare(seen.dot) < 0) {
					k.remember(e)
				}
				if !known && !mustJoin && len(e.increments) > 0 && len(o.Siblings) > 1 {
					searches++
					mustJoin = searches > maxLedgerSearches || mayBeInAnother(o, e.request, i)
				}
			})
		}
	}
	if mustJoin { // The join finds the duplicates that the history does not know, but the ledgers do.
		duplicates = slices.DeleteFunc(append(duplicates, joinAll(t, o, allSections).cancelled...), func(c cancellation) bool { return !c.duplicate })
	}
	if len(duplicates) == 0 {
		return correction, false
	}
	var earlier []cancellation // of the corrections that the new one replaces
	for i := range o.Siblings {
		if s, err := decodeSibling(&o.Siblings[i], t, 0); err == nil {
			if duplicates = slices.DeleteFunc(duplicates, s.hasCancelled); isCorrection(&o.Siblings[i], t) {
				earlier = append(earlier, s.cancelled...)
			}
		}
	}
	if len(duplicates) == 0 {
		return correction, false
	}
	return newCorrection(t, append(duplicates, earlier...), o), true
}

// Compare returns the correction that [KeyHistory.Observe] would return after a merge of others into
// own. The correction is also valid for own alone. If own is not a data type, it needs none.
func (k KeyHistory) Compare(own, others vclock.Object) (correction vclock.Write, needed bool) {
	merged, _ := vclock.Merge(own, others)
	if TypeOf(own) == None || TypeOf(own) != TypeOf(merged) {
		return correction, false
	}

	correction, needed = k.Observe(own.Clock, merged, false)
	correction.Time = min(correction.Time, correctionTime(own))
	return correction, needed
}

// AddCorrection returns the record with a write that [KeyHistory.Observe] has returned for its object. The write replaces
// the earlier corrections, so that they do not pile up on a replica that coordinates no updates.
func AddCorrection(record vclock.Record, correction vclock.Write, actors *vclock.Actors) vclock.Record {
	t := TypeOfContent(correction.ContentType)
	record.Object.Siblings = slices.DeleteFunc(slices.Clone(record.Object.Siblings), func(s vclock.Sibling) bool { return isCorrection(&s, t) })
	return record.Put(correction, actors)
}

// isCorrection reports whether a sibling is a state of type t that has only cancellations.
func isCorrection(sibling *vclock.Sibling, t Type) bool {
	if !sibling.Deleted {
		return false
	}
	s, err := decodeSibling(sibling, t, valueSections)
	return err == nil && len(s.clock) == 0 && len(s.deferred) == 0
}

// joinAll returns the join of an object's states, including those that have expired. The result is empty if the object
// also has a plain value.
func joinAll(t Type, o vclock.Object, wanted sections) *state {
	v, _ := readValue(t, o, time.UnixMilli(0), wanted)
	return cmp.Or(v.state, &state{typ: t})
}

// appendDuplicates is like cancelDuplicates for the operation e and a copy of it that the ledgers may have forgotten.
func (s *state) appendDuplicates(list []cancellation, e *ledgerEntry, other vclock.Dot) []cancellation {
	lower, higher := e.dot, other
	if lower.Compare(higher) > 0 {
		lower, higher = higher, lower
	}
	for n := range e.allIncrements() {
		if list = append(list, n.cancelAt(higher)); s.clock.Covers(higher) && s.hasRemoved(n.path, higher) {
			list = append(list, n.cancelAt(lower))
		}
	}
	return list
}

// maxLedgerSearches is the number of requests up to which searching the encoded states is cheaper than joining them.
const maxLedgerSearches = 32

// mayBeInAnother reports whether a sibling other than the one with the given index contains the bytes of the request's hash.
func mayBeInAnother(o vclock.Object, request uint64, sibling int) bool {
	hash := binary.BigEndian.AppendUint64(make([]byte, 0, 8), request)
	for i := range o.Siblings {
		if i != sibling && bytes.Contains(encodedState(&o.Siblings[i]), hash) {
			return true
		}
	}
	return false
}

// visitNewRequests calls visit for the operations with a request id in the ledger of an encoded state that the clock
// before does not cover. It stops silently at malformed input, which a client has stored as a plain value. It reports
// whether the ledger has all operations of the state that before does not cover.
func visitNewRequests(encoded []byte, t Type, before vclock.Clock, visit func(*ledgerEntry)) (hasAll bool) {
	parts, err := splitState(encoded, t)
	if err != nil {
		return false
	}
	// The newest operations come first, so the loop usually ends after one entry.
	r, unseen := &parts.ledger, countUnseen(parts.ledger.actors, before)
	var e ledgerEntry
	var previous *ledgerEntry
	for n := r.Count(minLedgerEntryBytes); n > 0 && unseen > 0; n-- {
		if r.readLedgerEntry(&e, previous); r.Err() != nil {
			return false
		}
		if previous = &e; before.Covers(e.dot) {
			continue
		}
		if unseen--; e.request != 0 {
			visit(&e)
		}
	}
	return unseen == 0
}

// hasCancelled reports whether one of the state's cancellations includes c.
func (s *state) hasCancelled(c cancellation) bool { return anyIncludes(s.cancelled, &c) }

// newCorrection returns the write that adds the cancellations to the object o.
func newCorrection(t Type, duplicates []cancellation, o vclock.Object) vclock.Write {
	s := state{typ: t}
	s.addCancellations(duplicates)
	return s.asTombstone(correctionTime(o))
}

// correctionTime returns a time before that of the latest sibling. A later tombstone would hide the
// value if the bucket were changed to last-write-wins.
func correctionTime(o vclock.Object) vclock.Time { return max(o.LatestTime(), 1) - 1 }
