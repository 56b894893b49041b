package sim

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"cartwheel/ring"
	"cartwheel/vclock"
)

// resurrection is a write that appears in a response although another write had replaced it.
type resurrection struct{ old, replacedBy *write }

// findResurrections returns the writes in shown, the contents of one response, that the response
// must know to be replaced. It compares writes and not dots, because a retried write may be stored
// under several dots.
//
// A write in the response has replaced everything that its client had read, and everything that
// those writes had replaced. This holds for any quorum, for unacknowledged writes, and with
// last-write-wins, because a write's context is stored together with the write. The same applies to
// the writes in mustKnow, which were acknowledged earlier by an overlapping quorum, even if the
// response does not contain them. A write without a context replaces nothing, and ids that are not
// in writes are ignored.
//
// A write that its client resent before the time until is not reported, because all nodes may have
// forgotten its idempotency key. checkResentWrites covers that case.
func findResurrections(writes map[vclock.RequestID]*write, shown map[vclock.RequestID]bool, mustKnow []*write, until time.Time) (found []resurrection) {
	replacedBy := map[vclock.RequestID]*write{} // for each replaced write, one write that replaced it
	var next []*write
	for id := range shown {
		if w := writes[id]; w != nil {
			next = append(next, w)
		}
	}
	next = append(next, mustKnow...)
	for len(next) > 0 {
		w := next[len(next)-1]
		next = next[:len(next)-1]
		for id := range w.replaces {
			if old := writes[id]; old != nil && replacedBy[id] == nil {
				replacedBy[id] = w
				next = append(next, old)
			}
		}
	}
	for _, id := range slices.SortedFunc(maps.Keys(shown), compareIDs) {
		if old := writes[id]; replacedBy[id] != nil && (old.resentAt.IsZero() || old.resentAt.After(until)) {
			found = append(found, resurrection{old, replacedBy[id]})
		}
	}
	return found
}

func compareIDs(a, b vclock.RequestID) int { return slices.Compare(a[:], b[:]) }

// checkResurrections returns a violation for each write of the key that reappeared after it was
// replaced. It reports each write once, for the first read that returned it or else for the final
// state.
func (h *History) checkResurrections(key ring.Key, writes []*write, reads []*read, final vclock.Object) (violations []string) {
	reported := map[vclock.RequestID]bool{}
	report := func(where string, found []resurrection) {
		for _, b := range found {
			// An old snapshot may bring back a reaped tombstone. That is harmless, because the
			// tombstone is invisible and replaces no newer write.
			if !reported[b.old.id] && !(h.reaps && b.old.deleted) {
				reported[b.old.id] = true
				violations = append(violations, fmt.Sprintf("key %s: %s was resurrected: %s contains it, although it was replaced by %s", key.Key,
					b.old.describe(), where, b.replacedBy.describe()))
			}
		}
	}
	slices.SortFunc(reads, func(a, b *read) int { return a.end.Compare(b.end) })
	for _, r := range reads {
		var mustKnow []*write
		for _, w := range writes {
			if w.mustBeVisibleTo(r) && !h.readMayMiss(w, r.end) {
				mustKnow = append(mustKnow, w)
			}
		}
		report(r.description+" started at "+r.start.Format(timeFormat), findResurrections(h.writes, r.found, mustKnow, r.end))
	}
	var mustKnow []*write
	for _, w := range writes {
		if !w.acked.IsZero() && !h.mayBeLost(w) {
			mustKnow = append(mustKnow, w)
		}
	}
	report("the final state", findResurrections(h.writes, requestIDs(final), mustKnow, time.Now()))
	return violations
}

// describe returns a description of the write with its attempts and acknowledgement, for failure
// messages.
func (w *write) describe() string {
	text := w.description + " ("
	for _, t := range w.attempts {
		text += fmt.Sprintf("sent to %s at %s, ", t.node, t.at.Format(timeFormat))
	}
	if w.acked.IsZero() {
		return text + "never acknowledged)"
	}
	return text + fmt.Sprintf("acknowledged at %s: %+v)", w.acked.Format(timeFormat), w.receipt)
}
