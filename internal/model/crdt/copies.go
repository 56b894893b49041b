package crdt

import (
	"math"
	"slices"

	"cartwheel/vclock"
)

// A request has several copies if several replicas have applied it, each under its own dot. The functions in this file make
// the copies one write: an increment counts once, and removing one copy removes all of them.

// cancelDuplicates cancels all copies of each increment in the ledger except the one with the lowest dot. If a copy has been
// removed, it cancels them all, and removes the shares in which nothing else is left.
func (s *state) cancelDuplicates() {
	lowest, repeated := make(map[requestKey]vclock.Dot, len(s.ledger)), map[requestKey]bool{}
	for i := range s.ledger {
		if e := &s.ledger[i]; e.request != 0 && len(e.increments) > 0 {
			other, seen := lowest[e.requestKey()]
			if seen && other != e.dot {
				repeated[e.requestKey()] = true
			}
			if !seen || e.dot.Compare(other) < 0 {
				lowest[e.requestKey()] = e.dot
			}
		}
	}
	if len(repeated) == 0 {
		return
	}
	copies := slices.DeleteFunc(slices.Clone(s.ledger), func(e ledgerEntry) bool { return !repeated[e.requestKey()] })
	removed := map[incrementKey]bool{} // by the lowest dot of the request
	for _, e := range copies {
		for n := range e.allIncrements() {
			if s.hasRemoved(n.path, e.dot) {
				removed[incrementKey{lowest[e.requestKey()], string(n.path)}] = true
			}
		}
	}
	var duplicates []cancellation
	void := incrementIndex{}
	for _, e := range copies {
		for n := range e.allIncrements() {
			if first := lowest[e.requestKey()]; removed[incrementKey{first, string(n.path)}] {
				void[incrementKey{e.dot, string(n.path)}] = n
			} else if e.dot == first {
				continue
			}
			duplicates = append(duplicates, n.cancelAt(e.dot))
		}
	}
	s.addCancellations(slices.DeleteFunc(duplicates, s.hasCancelled))
	s.removeVoidShares(void)
}

// cancelAt returns the cancellation for the copy of the increment that has the given dot.
func (n increment) cancelAt(dot vclock.Dot) cancellation {
	return cancellation{n.path, dot.Actor, dot.Counter, dot.Counter, n.amount, true}
}

// hasRemoved reports whether a removal has covered the increment of the counter at p by an operation that the state includes.
func (s *state) hasRemoved(p path, dot vclock.Dot) bool {
	h, ok := s.shareOf(p, dot.Actor)
	return !ok || dot.Counter < h.first || s.hasCancelled(cancellation{path: p, actor: dot.Actor, first: dot.Counter, last: dot.Counter})
}

// removeVoidShares removes the shares whose increments are all void or removed. A deleted counter would otherwise return as 0.
func (s *state) removeVoidShares(void incrementIndex) {
	var spent []*entry
	for i := range s.entries {
		e := &s.entries[i]
		at := incrementKey{e.dot, string(e.path)}
		for n, ok := void[at]; ok; n, ok = void[at] {
			at.dot.Counter = n.previous
		}
		if at.dot != e.dot && s.hasRemoved(e.path, at.dot) {
			spent = append(spent, e)
		}
	}
	r := remover{state: s}
	for _, e := range spent {
		r.cancelShare(e, e.dot.Counter)
		markRemoved(e)
	}
	r.finish()
}

// dropRemovedCopies prepares the join with another state. It drops the entries of the copies whose requests that state has
// seen and has since removed or overwritten. Counters are left to cancelDuplicates.
func (s *state) dropRemovedCopies(other *state) {
	if s.typ == Counter {
		return
	}
	copies := s.findCopies(other.clock, other.ledger)
	if len(copies.byDot) == 0 {
		return
	}
	// An entry also stands for the entries that it has replaced, so it stays if the other state still has an entry of any
	// request that s knows. Otherwise two states could each drop their entry in favour of the other's.
	shared, held := other.copiesOf(s.clock, s.ledger), map[string]bool{}
	for _, e := range other.entries {
		if s.clock.Covers(e.dot) || shared[e.dot] {
			held[string(e.path)] = true
		}
	}
	s.entries = slices.DeleteFunc(s.entries, func(e entry) bool {
		return copies.isRemovable(&e, e.path.kindIn(s.typ)) && !held[string(e.path)]
	})
}

// copiesOf returns the dots in the state's ledger whose requests the given ledger has under a dot that seen covers.
func (s *state) copiesOf(seen vclock.Clock, ledger []ledgerEntry) map[vclock.Dot]bool {
	requests, copies := map[requestKey]bool{}, map[vclock.Dot]bool{}
	for i := range ledger {
		if e := &ledger[i]; e.request != 0 && seen.Covers(e.dot) {
			requests[e.requestKey()] = true
		}
	}
	for i := range s.ledger {
		if e := &s.ledger[i]; requests[e.requestKey()] {
			copies[e.dot] = true
		}
	}
	return copies
}

// unseenCopies holds the operations that the clock seen does not cover, but that are copies of requests which it covers.
type unseenCopies struct {
	seen  vclock.Clock
	byDot map[vclock.Dot]*ledgerEntry
	// No other operation that seen does not cover is older than firstOther, in Unix milliseconds.
	firstOther int64
}

// findCopies returns the state's copies of the requests that the clock seen covers in the given ledger.
func (s *state) findCopies(seen vclock.Clock, ledger []ledgerEntry) unseenCopies {
	var unseen []*ledgerEntry
	isSeen := map[requestKey]bool{} // has the requests of unseen
	for i := range s.ledger {
		if e := &s.ledger[i]; !seen.Covers(e.dot) {
			unseen, isSeen[e.requestKey()] = append(unseen, e), false
		}
	}
	for i := range ledger {
		if _, ok := isSeen[ledger[i].requestKey()]; ok && ledger[i].request != 0 && seen.Covers(ledger[i].dot) {
			isSeen[ledger[i].requestKey()] = true
		}
	}

	copies := unseenCopies{seen: seen, byDot: map[vclock.Dot]*ledgerEntry{}, firstOther: math.MaxInt64}
	for _, e := range unseen {
		if isSeen[e.requestKey()] {
			copies.byDot[e.dot] = e
		} else {
			copies.firstOther = min(copies.firstOther, e.time)
		}
	}
	if hasForgottenSome := uint64(len(unseen)) != countUnseen(s.clock, seen); hasForgottenSome {
		copies.firstOther = 0
	}
	return copies
}

// isRemovable reports whether a removal with the clock seen may treat an entry of the given kind as covered. The entry must come
// from a copy, and so must each entry that it stands for, unless seen covers that entry. Counters are left to cancelDuplicates.
func (c unseenCopies) isRemovable(e *entry, k kind) bool {
	if k == kindCounter || c.byDot[e.dot] == nil {
		return false
	}

	lineage := []vclock.Dot{e.dot}
	for i := 0; i < len(lineage); i++ {
		operation := c.byDot[lineage[i]]
		if operation == nil {
			return false
		}

		replaced, isKnown := operation.replacedAt(e.path)
		if !isKnown && operation.time >= c.firstOther {
			return false // The copy may have replaced the entry of any earlier operation.
		}
		for _, dot := range replaced {
			if !c.seen.Covers(dot) && !slices.Contains(lineage, dot) {
				lineage = append(lineage, dot)
			}
		}
	}
	return true
}

// countUnseen returns the number of dots that the clock covers and seen does not.
func countUnseen(clock []vclock.Dot, seen vclock.Clock) (n uint64) {
	for _, d := range clock {
		n = min(n+d.Counter-min(d.Counter, seen.Get(d.Actor)), maxCounter)
	}
	return n
}
