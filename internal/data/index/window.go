package index

import (
	"hash/maphash"
	"slices"
	"strings"

	"cartwheel/internal/data/index/terms"
)

// termWindow holds consecutive terms of one record, in the order in which a query reaches them. Its
// size does not depend on how many terms the record has.
type termWindow struct {
	// The window has every selected term of the record from the encoded term from up to last. The
	// record's next term is next, which is "" if the record has no further term.
	from, last, next string

	hashes    []uint64          // sorted; see hashTerm
	longTexts map[uint64]string // by hash: the terms that an index entry does not contain in full
}

const (
	hashBytes         = 8
	longOverheadBytes = 48 // the memory of an element of longTexts, without its text

	// hiddenBit marks the hash of a term that only a sibling hidden by last-write-wins has.
	hiddenBit = 1
)

// termSeed is random, so that no client can choose two terms with the same hash.
var termSeed = maphash.MakeSeed()

func hashTerm(encoded string) uint64 { return maphash.String(termSeed, encoded) &^ hiddenBit }

// covers reports whether the window can tell if the record has the given term.
func (w *termWindow) covers(encoded string) bool {
	return w.from <= encoded && (w.next == "" || encoded < w.next)
}

// hasAfter reports whether the query will come back to the record after the given term.
func (w *termWindow) hasAfter(encoded string) bool { return w.next != "" || w.last > encoded }

// find looks for a term that the window covers.
func (w *termWindow) find(encoded string) (isHidden, ok bool) {
	hash := hashTerm(encoded)
	i, _ := slices.BinarySearch(w.hashes, hash)
	if i == len(w.hashes) || w.hashes[i]&^hiddenBit != hash {
		return false, false
	}
	return w.hashes[i] != hash, true
}

// text returns a term that find has found, as queries show it.
func (w *termWindow) text(kind terms.Kind, encoded string) string {
	if t, ok := terms.Decode(kind, encoded); ok {
		return t.String()
	}
	return w.longTexts[hashTerm(encoded)]
}

// size estimates the memory that the window refers to, in bytes.
func (w *termWindow) size() int {
	n := len(w.from) + len(w.last) + len(w.next) + hashBytes*cap(w.hashes)
	for _, text := range w.longTexts {
		n += longOverheadBytes + len(text)
	}
	return n
}

// windowBuilder picks the lowest terms of a record that fit into a window. Whenever it has too
// many, it drops the higher half.
type windowBuilder struct {
	from, next string // as in termWindow
	maxBytes   int    // the first term may exceed this limit

	candidates []windowTerm
	bytes      int
	buffer     []byte
}

type windowTerm struct {
	encoded  string
	longText string // "" unless the term is long
	isHidden bool
}

// bytes returns the term's share of a window.
func (t windowTerm) bytes() int {
	if t.longText == "" {
		return hashBytes
	}
	return hashBytes + longOverheadBytes + len(t.longText)
}

// compareWindowTerms puts the visible copy of a term before its hidden copies.
func compareWindowTerms(a, b windowTerm) int {
	switch {
	case a.encoded != b.encoded || a.isHidden == b.isHidden:
		return strings.Compare(a.encoded, b.encoded)
	case a.isHidden:
		return 1
	}
	return -1
}

// add offers a term, which may have been offered before.
func (b *windowBuilder) add(t terms.Term, isHidden bool) {
	b.buffer = t.AppendEncoded(b.buffer[:0])
	isBefore := string(b.buffer) < b.from
	isAfter := b.next != "" && string(b.buffer) >= b.next
	if isBefore || isAfter {
		return
	}

	candidate := windowTerm{encoded: string(b.buffer), isHidden: isHidden}
	if t.IsLong() {
		candidate.longText = t.String()
	}
	b.candidates = append(b.candidates, candidate)
	b.bytes += candidate.bytes()

	if b.bytes > b.maxBytes {
		b.trim()
	}
}

// trim sorts the candidates, and keeps the lowest distinct ones that fit into half of the window.
func (b *windowBuilder) trim() {
	slices.SortFunc(b.candidates, compareWindowTerms)
	b.candidates = slices.CompactFunc(b.candidates, func(x, y windowTerm) bool { return x.encoded == y.encoded })

	b.bytes = 0
	for i, t := range b.candidates {
		if i > 0 && b.bytes+t.bytes() > b.maxBytes/2 {
			b.next = t.encoded
			b.candidates = b.candidates[:i]
			return
		}
		b.bytes += t.bytes()
	}
}

func (b *windowBuilder) finish() termWindow {
	// from is part of an index entry, whose key the window must not keep in memory.
	w := termWindow{from: strings.Clone(b.from), next: b.next, hashes: make([]uint64, len(b.candidates))}
	for i, t := range b.candidates {
		w.last = max(w.last, t.encoded)
		w.hashes[i] = hashTerm(t.encoded)

		if t.longText != "" {
			if w.longTexts == nil {
				w.longTexts = map[uint64]string{}
			}
			w.longTexts[w.hashes[i]] = t.longText
		}
		if t.isHidden {
			w.hashes[i] |= hiddenBit
		}
	}

	slices.Sort(w.hashes) // This puts the visible copy of a term first, where find looks.
	return w
}
