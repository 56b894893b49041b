package crdt

import (
	"bytes"
	"cmp"
	"slices"

	"cartwheel/vclock"
)

// state is the decoded content of one sibling, or the join of several siblings. Each list is sorted by the
// compare function of its items. A state owns its lists, but the paths and payloads in them are shared.
type state struct {
	typ       Type
	clock     vclock.Clock
	entries   []entry
	cancelled []cancellation
	deferred  []deferredRemoval
	ledger    []ledgerEntry

	// since is the time from which the value has existed without a gap, or 0 if that is unknown. If the value
	// has an expiry time, only the period in which it has had one counts.
	// A state without entries does not store it.
	since vclock.Time
}

// entry is what the operation with the given dot wrote at a path. A path has several entries if
// concurrent operations wrote to it. The payload depends on the kind of the path:
//
//	element, set, map   none; the entry of a set or map keeps it visible while it is empty
//	flag                one byte, 1 for enabled
//	register            the time of the write in 8 bytes, and the text
//	counter             a share (counter.go)
//	sketch              the registers (hll.go)
type entry struct {
	path    path
	dot     vclock.Dot
	payload []byte
}

func compareEntries(a, b *entry) int {
	if c := bytes.Compare(a.path, b.path); c != 0 {
		return c
	}
	// Two payloads can have the same dot only if a node was resumed from a snapshot of its memory.
	return cmp.Or(a.dot.Compare(b.dot), bytes.Compare(a.payload, b.payload))
}

// join returns the least state that includes a and b. It is commutative, associative and idempotent.
// Call settle on the final result before using it.
func join(a, b *state) *state {
	return &state{
		typ:       a.typ,
		clock:     a.clock.Join(b.clock),
		entries:   joinEntries(a, b),
		cancelled: withoutNested(union(a.cancelled, b.cancelled, compareCancellations)),
		deferred:  withoutSubsumed(union(a.deferred, b.deferred, compareDeferred)),
		ledger:    joinLedgers(a.ledger, b.ledger),
		since:     earlierStart(a.since, b.since),
	}
}

// joinCopies is like join, but first drops from each state the copies of the requests that the other has removed.
func joinCopies(a, b *state) *state {
	a.dropRemovedCopies(b)
	b.dropRemovedCopies(a)
	return join(a, b)
}

// earlierStart returns the earlier of two values of state.since.
func earlierStart(a, b vclock.Time) vclock.Time { return min(cmp.Or(a, b), cmp.Or(b, a)) }

// joinEntries keeps each entry that both states have, or that the other state has not seen. If a state has
// seen an entry's dot but lacks the entry, that state has replaced or removed it.
//
// If the states have two versions of one actor's entry, the later version stays, even if each clock covers the other
// state's version. That happens after a state has left out an expired sibling, or after a node has reused a dot.
// Dropping both versions would lose the actor's whole share of a counter.
func joinEntries(a, b *state) []entry {
	joined := make([]entry, 0, max(len(a.entries), len(b.entries)))
	mergeSorted(a.entries, b.entries, a.compareIgnoringVersion, func(inA, inB *entry) {
		switch {
		case inA != nil && inB != nil:
			if compareEntries(inA, inB) < 0 {
				inA = inB
			}
			joined = append(joined, *inA)
		case inA != nil && !b.clock.Covers(inA.dot):
			joined = append(joined, *inA)
		case inB != nil && !a.clock.Covers(inB.dot):
			joined = append(joined, *inB)
		}
	})
	return joined
}

// compareIgnoringVersion is like compareEntries, but treats the versions of one actor's entry as equal. Only a flag can
// have several entries of one actor, because a disable does not replace the enables.
func (s *state) compareIgnoringVersion(a, b *entry) int {
	if c := cmp.Or(bytes.Compare(a.path, b.path), a.dot.Actor.Compare(b.dot.Actor)); c != 0 || a.path.kindIn(s.typ) != kindFlag {
		return c
	}
	return compareEntries(a, b)
}

// settle draws the conclusions from a join: it applies the deferred removals to the entries that have
// arrived, and cancels the increments of requests that two replicas have applied.
func (s *state) settle() {
	s.applyDeferred()
	s.cancelDuplicates()
}

// entriesIn returns the entries of the item at p and of the items inside it, as a part of s.entries.
func (s *state) entriesIn(p path) []entry {
	start, _ := slices.BinarySearchFunc(s.entries, p, func(e entry, p path) int { return bytes.Compare(e.path, p) })
	return leadingEntriesIn(s.entries[start:], p)
}

// leadingEntriesIn returns the entries at the start of the list that p contains.
func leadingEntriesIn(entries []entry, p path) []entry {
	n := 0
	for n < len(entries) && p.contains(entries[n].path) {
		n++
	}
	return entries[:n]
}

// mergeSorted visits the items of two sorted lists in order. It visits two equal items together, and otherwise passes nil
// for the list that lacks the item.
func mergeSorted[T any](a, b []T, compare func(a, b *T) int, visit func(inA, inB *T)) {
	for len(a) > 0 || len(b) > 0 {
		order := cmp.Compare(len(b), len(a))
		if len(a) > 0 && len(b) > 0 {
			order = compare(&a[0], &b[0])
		}
		switch {
		case order < 0:
			visit(&a[0], nil)
			a = a[1:]
		case order > 0:
			visit(nil, &b[0])
			b = b[1:]
		default:
			visit(&a[0], &b[0])
			a, b = a[1:], b[1:]
		}
	}
}

// union returns a new sorted list with the items of two sorted lists.
func union[T any](a, b []T, compare func(a, b *T) int) (all []T) {
	all = slices.Grow(all, max(len(a), len(b)))
	mergeSorted(a, b, compare, func(inA, inB *T) { all = append(all, *cmp.Or(inA, inB)) })
	return all
}

// sortBy sorts a list with a compare function that takes pointers.
func sortBy[T any](list []T, compare func(a, b *T) int) {
	if len(list) < 2 {
		return
	}

	// The addresses of a and b would escape, which would allocate for each comparison.
	var left, right T
	slices.SortFunc(list, func(a, b T) int {
		left, right = a, b
		return compare(&left, &right)
	})
}
