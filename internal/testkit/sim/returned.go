package sim

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"cartwheel/ring"
	"cartwheel/vclock"
)

// A back is a write that an answer shows although another one had replaced it.
type back struct{ old, by *write }

// returned returns the writes that an answer shows and must not: what it has replaced is gone for
// good, however often and wherever a write was stored. Writes count here, not their dots, since one
// request may get several.
//
// What an answer shows has replaced all that its client had read, and what those had replaced.
// That holds for any answer, whatever its levels and whether the write was acknowledged or not, also
// where the last write wins: it is there, so its context is. due are writes that the answer must
// know without showing them: they were acknowledged before it was asked for, by owners of which it
// counted one. A write without a context has replaced nothing; one that nobody knows proves nothing.
//
// One case is left to revived: a client that repeats what had been acknowledged, when all nodes
// that knew it may have forgotten it.
func returned(writes map[vclock.RequestID]*write, shown map[vclock.RequestID]bool, due []*write, until time.Time) (bad []back) {
	by := map[vclock.RequestID]*write{} // what replaced it
	var next []*write
	for id := range shown {
		if w := writes[id]; w != nil {
			next = append(next, w)
		}
	}
	next = append(next, due...)
	for len(next) > 0 {
		w := next[len(next)-1]
		next = next[:len(next)-1]
		for id := range w.seen {
			if old := writes[id]; old != nil && by[id] == nil {
				by[id] = w
				next = append(next, old)
			}
		}
	}
	for _, id := range slices.SortedFunc(maps.Keys(shown), compareIDs) {
		if old := writes[id]; by[id] != nil && (old.again.IsZero() || old.again.After(until)) {
			bad = append(bad, back{old, by[id]})
		}
	}
	return bad
}

func compareIDs(a, b vclock.RequestID) int { return slices.Compare(a[:], b[:]) }

// comebacks accuses each write of a key that was replaced and is there again, once: by the first
// answer that shows it, or by the final state.
func (h *History) comebacks(key ring.Key, writes []*write, reads []*read, final vclock.Object) (bad []string) {
	told := map[vclock.RequestID]bool{}
	accuse := func(where string, found []back) {
		for _, b := range found {
			// An old directory may bring a reaped tombstone back. That shows nothing, and replaces nothing new.
			if !told[b.old.id] && !(h.reaps && b.old.deleted) {
				told[b.old.id] = true
				bad = append(bad, fmt.Sprintf("key %s: %s is back: %s shows it, and it was replaced by %s", key.Key,
					b.old.story(), where, b.by.story()))
			}
		}
	}
	slices.SortFunc(reads, func(a, b *read) int { return a.end.Compare(b.end) })
	for _, r := range reads {
		var due []*write
		for _, w := range writes {
			if w.meets(r) && !h.shaken(w, r.end) {
				due = append(due, w)
			}
		}
		accuse(r.what+" of "+r.start.Format(moment), returned(h.writes, r.found, due, r.end))
	}
	var due []*write
	for _, w := range writes {
		if !w.acked.IsZero() && !h.excused(w) {
			due = append(due, w)
		}
	}
	accuse("the final state", returned(h.writes, ids(final), due, time.Now()))
	return bad
}

// story is what a reader of a violation needs to know of a write.
func (w *write) story() string {
	text := w.what + " ("
	for _, t := range w.tries {
		text += fmt.Sprintf("sent to %s at %s, ", t.node, t.at.Format(moment))
	}
	if w.acked.IsZero() {
		return text + "never acknowledged)"
	}
	return text + fmt.Sprintf("acknowledged at %s: %+v)", w.acked.Format(moment), w.receipt)
}
