package crdt

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"math"
	"math/big"
	"slices"
	"sort"

	"cartwheel/vclock"
)

// share is the sum of the increments that one actor has made to a counter, from the actor's operation
// number first up to its operation number last. The share is the payload of an entry whose dot is that last
// operation. The value of a counter is the sum of its shares, less the cancelled ranges within them.
type share struct {
	first, last uint64
	total       int64
}

func (h share) encode() []byte {
	return binary.AppendVarint(binary.AppendUvarint(make([]byte, 0, 8), h.last-h.first), h.total)
}

// decodeShare returns the share in the entry of a counter. ok is false if the payload is malformed, which
// cannot happen in a decoded state.
func decodeShare(e *entry) (h share, ok bool) {
	r := newDecoder(e.payload)
	h.last = e.dot.Counter
	h.first = h.last - r.Uint(h.last-1)
	h.total = r.readInt()
	return h, r.End() == nil
}

// cancellation is an amount that does not count towards the share which contains the actor's operations
// first to last. There are two reasons:
//
//   - A removal has covered the start of a share. The actor may have continued the share concurrently, and
//     only the later increments then count. If 5 is read and removed while 2 is added, the result is 2.
//   - The operation was a duplicate of a request that another replica has also applied.
type cancellation struct {
	path        path
	actor       vclock.Actor
	first, last uint64
	amount      int64
	duplicate   bool
}

// compareCancellations puts a range before the ranges that it contains.
func compareCancellations(a, b *cancellation) int {
	if c := cmp.Or(bytes.Compare(a.path, b.path), a.actor.Compare(b.actor)); c != 0 {
		return c
	}
	return cmp.Or(compareBools(a.duplicate, b.duplicate), cmp.Compare(a.first, b.first), cmp.Compare(b.last, a.last),
		cmp.Compare(a.amount, b.amount))
}

func compareBools(a, b bool) int {
	switch {
	case a == b:
		return 0
	case b:
		return -1
	}
	return 1
}

func (c *cancellation) hasSameCounterAndActor(d *cancellation) bool {
	return c.actor == d.actor && bytes.Equal(c.path, d.path)
}

// includes reports whether the amount of c already accounts for d. A range of duplicates does not
// include a removal, because it cancels only some of the increments in its range.
func (c *cancellation) includes(d *cancellation) bool {
	return c.hasSameCounterAndActor(d) && c.first <= d.first && d.last <= c.last && (d.duplicate || !c.duplicate)
}

// withoutNested removes the cancellations that another one includes from a sorted list.
func withoutNested(list []cancellation) []cancellation {
	kept := list[:0]
	hasRemovals := slices.ContainsFunc(list, func(c cancellation) bool { return !c.duplicate })
	for _, c := range list {
		// Within the removals and within the duplicates, the previous range reaches furthest. A duplicate may
		// also be inside any of the removals, which precede the duplicates.
		if nested := len(kept) > 0 && kept[len(kept)-1].includes(&c) || c.duplicate && hasRemovals && anyIncludes(kept, &c); !nested {
			kept = append(kept, c)
		}
	}
	return kept
}

// addCancellations adds an unsorted list of cancellations to the state.
func (s *state) addCancellations(list []cancellation) {
	if len(list) > 0 {
		sortBy(list, compareCancellations)
		s.cancelled = withoutNested(union(s.cancelled, list, compareCancellations))
	}
}

// cancellationsOf returns the cancellations for the counter and actor of a share's entry, as a part of s.cancelled.
func (s *state) cancellationsOf(e *entry) []cancellation {
	key := cancellation{path: e.path, actor: e.dot.Actor}
	start, _ := slices.BinarySearchFunc(s.cancelled, &key, func(c cancellation, key *cancellation) int {
		return cmp.Or(bytes.Compare(c.path, key.path), c.actor.Compare(key.actor))
	})
	end := start
	for end < len(s.cancelled) && s.cancelled[end].hasSameCounterAndActor(&key) {
		end++
	}
	return s.cancelled[start:end]
}

// effectiveCancellations returns the cancellations that reduce the share in e. Their ranges do not overlap,
// so no increment is subtracted twice.
func (s *state) effectiveCancellations(e *entry) (effective []cancellation) {
	h, _ := decodeShare(e)
	next := h.first
	for _, c := range s.cancellationsOf(e) {
		if c.first >= next && c.last <= h.last {
			effective, next = append(effective, c), c.last+1
		}
	}
	return effective
}

// sumShares returns the value of the counter with the given entries. Concurrent increments can take the sum
// beyond 64 bits, although each replica rejects an increment that would do so.
func (s *state) sumShares(shares []entry) *big.Int {
	sum, term := new(big.Int), new(big.Int)
	for i := range shares {
		h, _ := decodeShare(&shares[i])
		sum.Add(sum, term.SetInt64(h.total))
		for _, c := range s.effectiveCancellations(&shares[i]) {
			sum.Sub(sum, term.SetInt64(c.amount))
		}
	}
	return sum
}

// addInt64 returns a+b, and false if the sum overflows.
func addInt64(a, b int64) (int64, bool) {
	sum := a + b
	return sum, (sum > a) == (b > 0)
}

// incrementShares adds amount to the share of dot's actor, or starts a share for that actor. shares are the
// entries of the counter at p. It appends the counter's new entries to dst, and returns the increment for the ledger.
func (s *state) incrementShares(dst, shares []entry, p path, dot vclock.Dot, amount int64) ([]entry, increment, error) {
	own, added, fits := share{first: dot.Counter, last: dot.Counter, total: amount}, increment{path: p, amount: amount}, true
	for i := range shares {
		if shares[i].dot.Actor != dot.Actor {
			dst = append(dst, shares[i])
			continue
		}
		old, _ := decodeShare(&shares[i])
		own.first, added.previous = old.first, old.last
		own.total, fits = addInt64(old.total, amount)
	}
	// A counter that is already out of range may still move towards zero.
	sum := s.sumShares(shares)
	sum.Add(sum, big.NewInt(amount))
	if !fits || !sum.IsInt64() && amount != 0 && (amount > 0) == (sum.Sign() > 0) {
		return nil, added, newError(ErrInvalid, "Invalid operation on datatype 'counter': adding %d to the %s would overflow a signed 64-bit integer",
			amount, p.describe())
	}
	return append(dst, entry{p, dot, own.encode()}), added, nil
}

const (
	// A write combines the cancelled duplicates if there are more than maxDuplicates. While the ledger has recent retries,
	// more duplicates are likely to be found, so the limit is maxRecentDuplicates.
	maxDuplicates       = 256
	maxRecentDuplicates = 2 * recentRetries
)

// pruneCancellations drops the cancellations that are no longer needed after a write by the given actor at the time now,
// and keeps the number of duplicates bounded.
//
// A cancellation without a share is still needed if its actor has continued the share concurrently. That is
// impossible if the actor is the writer, or if the actor has started a later share. Until then, it takes the room of
// the removed share within the size limit.
func (s *state) pruneCancellations(writer vclock.Actor, now int64) {
	var duplicates int
	s.cancelled = slices.DeleteFunc(s.cancelled, func(c cancellation) bool {
		h, ok := s.shareOf(c.path, c.actor)
		if !ok && c.actor != writer {
			return false
		}
		obsolete := !ok || c.last < h.first
		if !obsolete && c.duplicate {
			duplicates++
		}
		return obsolete
	})
	if duplicates > maxRecentDuplicates {
		// Other attempts of the recent operations may still arrive, so their duplicates are combined only as a last resort.
		duplicates -= s.combineDuplicates(s.firstRecentOperations(now))
	}
	if duplicates > maxRecentDuplicates ||
		duplicates > maxDuplicates && !slices.ContainsFunc(s.ledger, func(e ledgerEntry) bool { return e.isRecentRetry(now) }) {
		s.combineDuplicates(nil)
	}
}

// combineDuplicates replaces the cancelled duplicates of each share by one range with the sum of their amounts. The
// value stays the same, but a duplicate that is found later inside that range can no longer be cancelled. If an actor is
// in keepFrom, the range ends before that operation of the actor. The result is the number of cancellations saved.
func (s *state) combineDuplicates(keepFrom map[vclock.Actor]uint64) int {
	var combined []cancellation
	for i := range s.entries {
		if s.entries[i].path.kindIn(s.typ) != kindCounter {
			continue
		}
		duplicates := slices.DeleteFunc(s.effectiveCancellations(&s.entries[i]), func(c cancellation) bool {
			first, isLimited := keepFrom[c.actor]
			return !c.duplicate || isLimited && c.last >= first
		})
		if len(duplicates) < 2 {
			continue
		}
		all := duplicates[0]
		for _, c := range duplicates[1:] {
			if sum, fits := addInt64(all.amount, c.amount); fits {
				all.last, all.amount = c.last, sum
			} else {
				combined, all = append(combined, all), c
			}
		}
		combined = append(combined, all)
	}
	before := len(s.cancelled)
	s.addCancellations(combined)
	return before - len(s.cancelled)
}

// shareOf returns an actor's share of the counter at p.
func (s *state) shareOf(p path, actor vclock.Actor) (share, bool) {
	i, found := slices.BinarySearchFunc(s.entries, p, func(e entry, p path) int {
		return cmp.Or(bytes.Compare(e.path, p), e.dot.Actor.Compare(actor))
	})
	if found {
		return decodeShare(&s.entries[i])
	}
	return share{}, false
}

// anyIncludes reports whether a cancellation in the list includes c. The list must be a result of withoutNested. Among
// its removals, and among its duplicates, the last range that starts no later than c then reaches furthest.
func anyIncludes(list []cancellation, c *cancellation) bool {
	for _, duplicate := range [...]bool{false, true} {
		after := cancellation{path: c.path, actor: c.actor, duplicate: duplicate, first: c.first + 1, last: math.MaxUint64}
		i := sort.Search(len(list), func(i int) bool { return compareCancellations(&list[i], &after) >= 0 })
		if i > 0 && list[i-1].includes(c) {
			return true
		}
	}
	return false
}
