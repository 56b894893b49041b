package sim

import (
	"fmt"
	"slices"
	"time"

	"cartwheel/quorum"
	"cartwheel/ring"
	"cartwheel/vclock"
)

// Check returns every violation of the promises, and how many pairs of requests it compared for
// the promises of quorum reads. final is the state of each key after all have converged.
func (h *History) Check(final map[ring.Key]vclock.Object) (bad []string, compared int) {
	h.mu.Lock()
	defer h.mu.Unlock()
	bad = append(bad, h.faults...)
	writes, reads := map[ring.Key][]*write{}, map[ring.Key][]*read{}
	for _, w := range h.writes {
		writes[w.key] = append(writes[w.key], w)
	}
	for i := range h.reads {
		r := &h.reads[i]
		reads[r.key] = append(reads[r.key], r)
	}
	for key, ws := range writes {
		h.resolveDeletes(ws, reads[key])
		bad = append(bad, h.comebacks(key, ws, reads[key], final[key])...)
		if h.lossy {
			bad = append(bad, h.emptied(key, ws, final[key])...)
			continue
		}
		kept := accounted(ws, h.orReaped(ws, ids(final[key])), time.Time{})
		for _, w := range ws {
			if !w.acked.IsZero() && !kept[w.id] && !h.excused(w) {
				bad = append(bad, fmt.Sprintf("key %s: acknowledged and lost: %s", key.Key, w.story()))
			}
		}
		for _, r := range reads[key] {
			missed, n := h.missed(ws, reads[key], r)
			bad, compared = append(bad, missed...), compared+n
		}
	}
	return bad, compared
}

// missed returns what a read had to see and did not, and how many requests it was compared with.
func (h *History) missed(writes []*write, reads []*read, r *read) (bad []string, compared int) {
	found := accounted(writes, h.orReaped(writes, r.found), r.end)
	for _, w := range writes {
		if !w.meets(r) {
			continue
		}
		if compared++; !found[w.id] && !h.shaken(w, r.end) {
			bad = append(bad, fmt.Sprintf("key %s: %s does not see %s, acknowledged %v before", r.key.Key, r.what, w.story(), r.start.Sub(w.acked)))
		}
	}
	for _, e := range reads {
		if !e.firm || !e.stored().meets(r) {
			continue
		}
		compared++
		for id := range e.found {
			if !found[id] && !h.shaken(e.stored(), r.end) {
				bad = append(bad, fmt.Sprintf("key %s: %s does not see %x, which %s saw and repaired %v before", r.key.Key,
					r.what, id[:4], e.what, r.start.Sub(e.end)))
			}
		}
	}
	return bad, compared
}

// emptied demands of a key where the last write wins what is left of the promise: something is there
// if anything was acknowledged.
func (h *History) emptied(key ring.Key, writes []*write, final vclock.Object) (bad []string) {
	left := h.orReaped(writes, ids(final))
	for _, w := range writes {
		if len(left) == 0 && !w.acked.IsZero() && !h.excused(w) {
			bad = append(bad, fmt.Sprintf("key %s: nothing is there, and acknowledged was %s", key.Key, w.story()))
		}
	}
	return bad
}

// resolveDeletes finds out what the deletes without a context have replaced. Each surely has what had
// been acknowledged before by owners of which it must have asked one. It may have replaced all that
// had begun when somebody first saw it done: it is done once, however often it was sent.
func (h *History) resolveDeletes(writes []*write, reads []*read) {
	for _, d := range writes {
		if !d.any {
			continue
		}
		done := d.acked
		for _, r := range reads {
			if r.found[d.id] && (done.IsZero() || r.end.Before(done)) {
				done = r.end
			}
		}
		judged := done
		if judged.IsZero() {
			judged = time.Now()
		}
		d.maybe = map[vclock.RequestID]bool{}
		for _, w := range writes {
			if w != d && (done.IsZero() || !w.start.After(done)) {
				d.maybe[w.id] = true
			}
			asked := read{start: d.start, receipt: quorum.Receipt{Primaries: d.looked, N: w.receipt.N}}
			if w.meets(&asked) && !h.shaken(w, judged) {
				d.seen[w.id] = true
			}
		}
	}
}

// mayMiss reports whether the loss may have met a write that not all owners had, or that has one owner.
func (w *write) mayMiss(l loss) bool {
	before := !w.start.After(l.at) || l.open || !w.start.After(l.until)
	return before && (w.acked.After(l.since) || w.receipt.N == 1)
}

// excused reports whether a write may be lost: only one disk had it when it was acknowledged, and
// a disk lost data before all owners had the write; or none had it, and the power went.
func (h *History) excused(w *write) bool {
	for _, l := range h.losses {
		enough := 2
		if l.unsynced {
			enough = 1
		}
		if w.receipt.Durable >= enough {
			continue
		}
		if w.mayMiss(l) {
			return true
		}
	}
	return false
}

// lostAfter reports whether a disk lost durable data after a time. What has one copy may be gone then.
func (h *History) lostAfter(t time.Time) bool {
	return slices.ContainsFunc(h.losses, func(l loss) bool { return !l.unsynced && l.at.After(t) })
}

// shaken reports whether a quorum read that ended at seen need not see a write that had been
// acknowledged: a disk lost data after the write was stored and before all had it, and either no other
// one had it, or a node that then became whole again may have asked none that had it, since others
// were away as well.
func (h *History) shaken(w *write, seen time.Time) bool {
	for _, l := range h.losses {
		copies := w.receipt.Primaries // a hint is not asked for what a node has lost
		if !l.unsynced {
			copies = min(copies, w.receipt.Durable)
		}
		if (!l.calm || copies < 2) && w.mayMiss(l) && seen.After(l.at) {
			return true
		}
	}
	return false
}

// accounted returns the writes whose effect is in found: they are there, or replaced by an
// accounted write whose client had read them. Writes that began after until (if set) cannot
// have replaced anything.
func accounted(writes []*write, found map[vclock.RequestID]bool, until time.Time) map[vclock.RequestID]bool {
	in := map[vclock.RequestID]bool{}
	byID := map[vclock.RequestID]*write{}
	for _, w := range writes {
		byID[w.id] = w
	}
	var add func(id vclock.RequestID)
	add = func(id vclock.RequestID) {
		w := byID[id]
		if w == nil || in[id] || !until.IsZero() && w.start.After(until) {
			return
		}
		in[id] = true
		for s := range w.seen {
			add(s)
		}
		for s := range w.maybe {
			add(s)
		}
	}
	for id := range found {
		add(id)
	}
	return in
}
