package crdt

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"iter"
	"slices"
	"time"

	"github.com/cespare/xxhash/v2"

	"cartwheel/internal/base/wire"
	"cartwheel/vclock"
)

// The ledger keeps the latest operations within these limits. Known retries have the full limits to themselves,
// so that ordinary traffic does not displace them.
const (
	ledgerOperations     = 256
	ledgerIncrementBytes = 16 << 10
	ledgerAge            = 24 * time.Hour
)

// Recent retries have larger limits. A network partition can cause many retries at once, and each of them has to stay
// until the partition has healed, because its first attempt may be on the other side.
const (
	recentRetries    = 2048
	recentRetryBytes = 64 << 10
)

// RecentRetryAge is the time for which a retry counts as recent.
const RecentRetryAge = 15 * time.Minute

// ledgerEntry describes a recent operation. The ledger serves to recognize retries, to cancel duplicates, and to
// find the total that a share had when a removal's context was read.
type ledgerEntry struct {
	time       int64 // Unix milliseconds
	dot        vclock.Dot
	request    uint64 // the hash of the request id, or 0 for none
	checksum   uint32 // of the operation
	retry      bool   // the operation was known to be a retry
	lasting    bool   // the request id is an idempotency key
	increments []byte // a sequence of encoded increments
	replaced   []byte // the entries that it has replaced (replaced.go), or empty if those are unknown
}

// requestKey is equal for the attempts of one request.
type requestKey struct {
	hash     uint64
	checksum uint32
}

func (e *ledgerEntry) requestKey() requestKey { return requestKey{e.request, e.checksum} }

// compareLedgerEntries puts the newest operation first.
func compareLedgerEntries(a, b *ledgerEntry) int {
	if a.time != b.time {
		return cmp.Compare(b.time, a.time)
	}
	if c := b.dot.Compare(a.dot); c != 0 {
		return c
	}
	return cmp.Or(cmp.Compare(a.request, b.request), cmp.Compare(a.checksum, b.checksum), compareBools(a.retry, b.retry),
		compareBools(a.lasting, b.lasting), bytes.Compare(a.increments, b.increments))
}

// hashRequest returns the form in which the ledger stores a request id. Only the zero id has the hash 0.
func hashRequest(id vclock.RequestID) uint64 {
	if id == (vclock.RequestID{}) {
		return 0
	}
	return max(1, xxhash.Sum64(id[:]))
}

// increment is the change that an operation has made to one counter.
type increment struct {
	path     path
	amount   int64
	previous uint64 // the last operation of the share before this one, or 0 if this operation started the share
}

// appendTo encodes an increment of the operation with the given dot.
func (n increment) appendTo(b []byte, dot vclock.Dot) []byte {
	return binary.AppendUvarint(binary.AppendVarint(wire.AppendBytes(b, n.path), n.amount), dot.Counter-n.previous-1)
}

func (r *decoder) readIncrement(dot vclock.Dot) increment {
	return increment{path: r.Bytes(), amount: r.readInt(), previous: dot.Counter - 1 - r.Uint(dot.Counter-1)}
}

// allIncrements returns the increments of an entry, which has been validated by the decoder.
func (e *ledgerEntry) allIncrements() iter.Seq[increment] {
	return func(yield func(increment) bool) {
		for r := newDecoder(e.increments); r.Len() > 0 && yield(r.readIncrement(e.dot)); {
		}
	}
}

// findRequest reports whether the ledger has the request, and whether it has it with this checksum.
func (s *state) findRequest(request uint64, checksum uint32) (found, same bool) {
	for i := range s.ledger {
		if e := &s.ledger[i]; e.request == request {
			found, same = true, same || e.checksum == checksum
		}
	}
	return found, same
}

// addToLedger adds the entry of a new operation, and drops the entries that exceed the limits.
func (s *state) addToLedger(added ledgerEntry) {
	at, _ := slices.BinarySearchFunc(s.ledger, &added, func(e ledgerEntry, added *ledgerEntry) int { return compareLedgerEntries(&e, added) })
	s.ledger = slices.Insert(s.ledger, at, added)
	var firstAttempts, retries struct{ operations, bytes int }
	kept := s.ledger[:0]
	for i := range s.ledger {
		e, used := &s.ledger[i], &firstAttempts
		if e.retry {
			used = &retries
		}
		used.operations++
		used.bytes += len(e.increments)
		if i == at || used.operations <= ledgerOperations && used.bytes <= ledgerIncrementBytes && added.time-e.time <= ledgerAge.Milliseconds() ||
			e.isRecentRetry(added.time) && used.operations <= recentRetries && used.bytes <= recentRetryBytes {
			kept = append(kept, *e)
		}
	}
	s.ledger = kept
}

// HasForgottenIncrements reports whether the record's own actor may have made increments that have
// left the ledger. Only the [History] of that record can then find their duplicates.
func HasForgottenIncrements(record vclock.Record) bool {
	for _, s := range decodeLedgers(record.Object) {
		var remembered uint64
		for i := range s.ledger {
			if s.ledger[i].dot.Actor == record.Actor {
				remembered++
			}
		}

		if s.typ.HasIncrements() && remembered < s.clock.Get(record.Actor) {
			return true
		}
	}
	return false
}

func (e *ledgerEntry) isRecentRetry(now int64) bool {
	return e.retry && now-e.time <= RecentRetryAge.Milliseconds()
}

// firstRecentOperations returns the lowest operation number of each actor among the ledger's entries within RecentRetryAge.
func (s *state) firstRecentOperations(now int64) map[vclock.Actor]uint64 {
	first := map[vclock.Actor]uint64{}
	for i := range s.ledger { // An actor's later operations come first.
		if e := &s.ledger[i]; now-e.time <= RecentRetryAge.Milliseconds() {
			first[e.dot.Actor] = e.dot.Counter
		}
	}
	return first
}

// incrementIndex finds the increments in a ledger by operation and counter.
type incrementIndex map[incrementKey]increment

type incrementKey struct {
	dot  vclock.Dot
	path string
}

func indexIncrements(ledger []ledgerEntry) incrementIndex {
	index := incrementIndex{}
	for i := range ledger {
		for n := range ledger[i].allIncrements() {
			index[incrementKey{ledger[i].dot, string(n.path)}] = n
		}
	}
	return index
}

// rewind returns the share in e as it was after its actor's operation number through. ok is false if the ledger
// no longer has all the later increments.
func (x incrementIndex) rewind(e *entry, through uint64) (h share, ok bool) {
	h, _ = decodeShare(e)
	for h.last > through {
		n, found := x[incrementKey{vclock.Dot{Actor: e.dot.Actor, Counter: h.last}, string(e.path)}]
		if !found || n.previous < h.first {
			return h, false
		}
		h.last, h.total = n.previous, h.total-n.amount
	}
	return h, true
}
