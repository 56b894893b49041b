package sim

import (
	"fmt"
	"slices"
	"time"

	"cartwheel/quorum"
	"cartwheel/ring"
	"cartwheel/vclock"
)

// Check verifies the history against the invariants in the package comment. final is the object of
// each key after convergence. Check returns all violations, and the number of request pairs with
// overlapping quorums that it compared.
func (h *History) Check(final map[ring.Key]vclock.Object) (violations []string, compared int) {
	h.mu.Lock()
	defer h.mu.Unlock()
	violations = append(violations, h.violations...)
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
		if isRangeKey(key) {
			continue // Drops remove such keys, and only checkRangeReads knows about drops.
		}
		violations = append(violations, h.checkResurrections(key, ws, reads[key], final[key])...)
		if h.lastWriteWins {
			violations = append(violations, h.checkNotEmpty(key, ws, final[key])...)
			continue
		}
		kept := coveredWrites(ws, h.withReapable(ws, requestIDs(final[key])), time.Time{})
		for _, w := range ws {
			if !w.acked.IsZero() && !kept[w.id] && !h.mayBeLost(w) {
				violations = append(violations, fmt.Sprintf("key %s: acknowledged write is lost: %s", key.Key, w.describe()))
			}
		}
		for _, r := range reads[key] {
			missed, n := h.checkQuorumRead(ws, reads[key], r)
			violations, compared = append(violations, missed...), compared+n
		}
	}
	return violations, compared
}

// checkQuorumRead verifies that r saw every earlier write, and the result of every earlier
// repairing read, whose quorum overlaps with that of r. It returns the violations and the number of
// such earlier requests.
func (h *History) checkQuorumRead(writes []*write, reads []*read, r *read) (violations []string, compared int) {
	found := coveredWrites(writes, h.withReapable(writes, r.found), r.end)
	for _, w := range writes {
		if !w.mustBeVisibleTo(r) {
			continue
		}
		if compared++; !found[w.id] && !h.readMayMiss(w, r.end) {
			violations = append(violations, fmt.Sprintf("key %s: %s does not see %s, which was acknowledged %v earlier",
				r.key.Key, r.description, w.describe(), r.start.Sub(w.acked)))
		}
	}
	for _, e := range reads {
		if !e.repaired || !e.asWrite().mustBeVisibleTo(r) {
			continue
		}
		compared++
		for id := range e.found {
			if !found[id] && !h.readMayMiss(e.asWrite(), r.end) {
				violations = append(violations, fmt.Sprintf("key %s: %s does not see %x, which %s saw and repaired %v earlier", r.key.Key,
					r.description, id[:4], e.description, r.start.Sub(e.end)))
			}
		}
	}
	return violations, compared
}

// checkNotEmpty is the durability check for a last-write-wins key. Any single write may be
// overwritten, but the final object must not be empty if a write was acknowledged.
func (h *History) checkNotEmpty(key ring.Key, writes []*write, final vclock.Object) (violations []string) {
	remaining := h.withReapable(writes, requestIDs(final))
	for _, w := range writes {
		if len(remaining) == 0 && !w.acked.IsZero() && !h.mayBeLost(w) {
			violations = append(violations, fmt.Sprintf("key %s: the object is empty although a write was acknowledged: %s", key.Key, w.describe()))
		}
	}
	return violations
}

// resolveDeletes works out which writes each delete without a context has replaced, and stores them
// in the delete's replaces and mayReplace sets.
//
// The delete has certainly replaced the earlier writes whose quorum overlaps with that of its
// internal read. It may have replaced any write that started before the delete was first
// acknowledged or seen by a read. Later writes are safe, because the delete takes effect only once,
// however often it was sent.
func (h *History) resolveDeletes(writes []*write, reads []*read) {
	for _, d := range writes {
		if !d.deletesAll {
			continue
		}
		done := d.acked
		for _, r := range reads {
			if r.found[d.id] && (done.IsZero() || r.end.Before(done)) {
				done = r.end
			}
		}
		checkedAt := done
		if checkedAt.IsZero() {
			checkedAt = time.Now()
		}
		d.mayReplace = map[vclock.RequestID]bool{}
		for _, w := range writes {
			if w != d && (done.IsZero() || !w.start.After(done)) {
				d.mayReplace[w.id] = true
			}
			internalRead := read{start: d.start, receipt: quorum.Receipt{Primaries: d.minOwnersRead, N: w.receipt.N}}
			if w.mustBeVisibleTo(&internalRead) && !h.readMayMiss(w, checkedAt) {
				d.replaces[w.id] = true
			}
		}
	}
}

// isExposedTo reports whether the data loss l may have affected w. That is the case if w started
// before the loss was over, and either w has only one owner or the cluster had not converged
// between the acknowledgement and the loss.
func (w *write) isExposedTo(l loss) bool {
	before := !w.start.After(l.at) || l.ongoing || !w.start.After(l.until)
	return before && (w.acked.After(l.convergedAt) || w.receipt.N == 1)
}

// mayBeLost reports whether the injected faults excuse the loss of an acknowledged write. Either
// the write had fewer than two durable replicas and a disk lost data before convergence, or it had
// no durable replica and a node lost power.
func (h *History) mayBeLost(w *write) bool {
	if w.asked != nil && w.asked.level != 1 {
		return false // Every other quorum has at least two disks in a history that loses data.
	}
	for _, l := range h.losses {
		enough := 2
		if l.unsynced {
			enough = 1
		}
		if w.receipt.Durable >= enough {
			continue
		}
		if w.isExposedTo(l) {
			return true
		}
	}
	return false
}

// hasDiskLossAfter reports whether a disk lost durable data after t, which may have destroyed any
// key with only one replica.
func (h *History) hasDiskLossAfter(t time.Time) bool {
	return slices.ContainsFunc(h.losses, func(l loss) bool { return !l.unsynced && l.at.After(t) })
}

// readMayMiss reports whether a data loss excuses a quorum read that ended at readEnd for missing
// the acknowledged write w. The loss must have happened before the write reached all owners. In
// addition, either no second owner had the write, or the node may have recovered while the other
// owners with the write were unreachable.
func (h *History) readMayMiss(w *write, readEnd time.Time) bool {
	if w.asked != nil && w.asked.isStrict && w.asked.level != 1 {
		return h.zoneReadMayMiss(w, readEnd)
	}
	for _, l := range h.losses {
		// Fallback nodes do not count, because a node does not recover from hints.
		replicas := w.receipt.Primaries
		if !l.unsynced {
			replicas = min(replicas, w.receipt.Durable)
		}
		if (!l.othersUp || replicas < 2) && w.isExposedTo(l) && readEnd.After(l.at) {
			return true
		}
	}
	return false
}

// coveredWrites returns the writes in found, together with all writes that they have or may have
// replaced, directly or indirectly. If until is not zero, writes that started after until are
// ignored, because they cannot have replaced anything by then.
func coveredWrites(writes []*write, found map[vclock.RequestID]bool, until time.Time) map[vclock.RequestID]bool {
	covered := map[vclock.RequestID]bool{}
	byID := map[vclock.RequestID]*write{}
	for _, w := range writes {
		byID[w.id] = w
	}
	var add func(id vclock.RequestID)
	add = func(id vclock.RequestID) {
		w := byID[id]
		if w == nil || covered[id] || !until.IsZero() && w.start.After(until) {
			return
		}
		covered[id] = true
		for s := range w.replaces {
			add(s)
		}
		for s := range w.mayReplace {
			add(s)
		}
	}
	for id := range found {
		add(id)
	}
	return covered
}
