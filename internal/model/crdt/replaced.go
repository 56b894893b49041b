package crdt

import (
	"bytes"
	"encoding/binary"
	"math"
	"slices"

	"github.com/cespare/xxhash/v2"

	"cartwheel/internal/base/wire"
	"cartwheel/vclock"
)

// An entry of a set or map also stands for the entries that it has replaced, so the ledger lists those for each operation.
// The lists decide whether the second copy of a request may go (see unseenCopies.isRemovable).
//
//	list = count (hash[4] (distance | 0x00 run[8] epoch counter))*
//
// The hash identifies the path. A distance names an earlier operation of the same actor.
//
// The PreviousRelease must be able to decode a state, so the lists are stored together as the path of a deferred removal with
// the zero actor and the time 0. That release discards such a removal in its next update, which leaves the lists unknown.

// ledgerReplacedBytes limits the lists of a state. Those of the oldest operations become unknown first.
const ledgerReplacedBytes = 16 << 10

// replacedPrefix returns the start of the path that holds the lists, or nil if the type needs none. The path is that of an element.
func (t Type) replacedPrefix() path {
	switch t.rootKind() {
	case kindSet:
		return path{byte(kindElement)}
	case kindMap:
		return path{byte(kindSet), byte(kindElement)}
	}
	return nil
}

func hashPath(p path) uint32 { return uint32(xxhash.Sum64(p)) }

// replacedList collects the list of one operation.
type replacedList struct {
	count int
	items []byte
}

// add notes that the operation with the dot by has replaced the entries old.
func (l *replacedList) add(old []entry, by vclock.Dot) {
	for _, e := range old {
		l.count++
		l.items = binary.BigEndian.AppendUint32(l.items, hashPath(e.path))
		if e.dot.Actor == by.Actor {
			l.items = binary.AppendUvarint(l.items, by.Counter-e.dot.Counter)
			continue
		}

		l.items = binary.BigEndian.AppendUint64(append(l.items, 0), e.dot.Actor.Run)
		l.items = binary.AppendUvarint(binary.AppendUvarint(l.items, e.dot.Actor.Epoch), e.dot.Counter)
	}
}

func (l *replacedList) encode() []byte { return append(wire.AppendUint(nil, l.count), l.items...) }

// replacedAt returns the operations whose entries at p the operation e has replaced.
func (e *ledgerEntry) replacedAt(p path) (dots []vclock.Dot, isKnown bool) {
	const minItemBytes = 5
	r, wanted := newDecoder(e.replaced), hashPath(p)

	for range r.Count(minItemBytes) {
		hash := r.Uint32()
		dot := vclock.Dot{Actor: e.dot.Actor, Counter: e.dot.Counter - r.Uint(e.dot.Counter)}
		if dot == e.dot {
			dot = vclock.Dot{Actor: vclock.Actor{Run: r.Uint64(), Epoch: r.Uint(math.MaxUint64)}, Counter: r.Uint(maxCounter)}
		}
		if hash == wanted {
			dots = append(dots, dot)
		}
	}
	return dots, r.End() == nil
}

// joinLedgers returns the union of two ledgers. An operation keeps its list if either ledger has that list.
func joinLedgers(a, b []ledgerEntry) (all []ledgerEntry) {
	all = slices.Grow(all, max(len(a), len(b))+2) // Siblings usually differ in few operations.
	mergeSorted(a, b, compareLedgerEntries, func(inA, inB *ledgerEntry) {
		if inA == nil || inB != nil && len(inB.replaced) > len(inA.replaced) {
			inA = inB
		}
		all = append(all, *inA)
	})
	return all
}

// trimReplaced forgets the lists that exceed ledgerReplacedBytes.
func (s *state) trimReplaced() {
	room := ledgerReplacedBytes
	for i := range s.ledger {
		if e := &s.ledger[i]; len(e.replaced) <= room {
			room -= len(e.replaced)
		} else {
			e.replaced = nil
		}
	}
}

// withReplaced returns the deferred removals to encode, including the one that holds the lists. A state without entries needs none.
func (s *state) withReplaced() []deferredRemoval {
	prefix := s.typ.replacedPrefix()
	hasList := func(e ledgerEntry) bool { return len(e.replaced) > 0 }
	if prefix == nil || len(s.entries) == 0 || !slices.ContainsFunc(s.ledger, hasList) {
		return s.deferred
	}

	lists := slices.Grow(prefix, 8*len(s.ledger))
	for i := range s.ledger {
		lists = wire.AppendBytes(lists, s.ledger[i].replaced)
	}
	lists = append(lists, 0) // An element must not end like a field.

	return union(s.deferred, []deferredRemoval{{path: lists, through: vclock.Dot{Counter: 1}}}, compareDeferred)
}

// extractReplaced is the inverse of withReplaced. It only drops the lists if the ledger has not been decoded.
func (s *state) extractReplaced() {
	prefix := s.typ.replacedPrefix()
	at := slices.IndexFunc(s.deferred, func(d deferredRemoval) bool {
		return prefix != nil && d.through.Actor.IsZero() && bytes.HasPrefix(d.path, prefix)
	})
	if at < 0 {
		return
	}

	r := newDecoder(s.deferred[at].path[len(prefix):])
	for i := range s.ledger {
		s.ledger[i].replaced = r.Bytes()
	}
	s.deferred = slices.Delete(s.deferred, at, at+1)
}
