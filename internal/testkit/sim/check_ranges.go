package sim

import (
	"fmt"
	"slices"
	"time"

	"cartwheel/vclock"
)

// checkOrder verifies the rules that need no history: the hits are in the range, sorted, unique, and
// within the limit. It returns the violation, or "".
func (p *rangeRead) checkOrder() string {
	if p.limit > 0 && len(p.hits) > p.limit {
		return fmt.Sprintf("%d hits exceed the limit", len(p.hits))
	}
	for i, hit := range p.hits {
		if i > 0 && p.hits[i-1].compare(hit.termKey) >= 0 {
			return fmt.Sprintf("the hit %v is repeated or out of order, because it follows %v", hit.termKey, p.hits[i-1].termKey)
		}
	}
	for _, hit := range p.hits {
		if !p.covers(hit.termKey) {
			return fmt.Sprintf("the hit %v is outside the range", hit.termKey)
		}
	}
	return ""
}

// checkRangeReads verifies the law of range reads: outside its gaps, a read reflects every write and delete that
// was acknowledged before it began. partitionOf takes the encoded name of a key. checkRangeReads returns the
// violations, and the number of terms that the reads were required to return. It must run after Check, which
// works out what the deletes without a context have replaced.
func (h *History) checkRangeReads(reads []*rangeRead, partitionOf func(name string) uint16) (violations []string, required int) {
	h.mu.Lock()
	defer h.mu.Unlock()

	for _, p := range reads {
		selected, inGaps := map[string][]*write{}, map[string]bool{}
		for _, w := range h.writes {
			if name, isSelected := p.nameOf(w.key); isSelected {
				selected[name] = append(selected[name], w)
				inGaps[name] = inGaps[name] || len(p.gaps) > 0 && slices.Contains(p.gaps, partitionOf(w.key.Name()))
			}
		}

		found, terms := h.checkRangeRead(p, selected, inGaps)
		violations = append(violations, found...)
		required += terms
	}
	return violations, required
}

// checkRangeRead checks one read against the writes that it selects, which are grouped by their names.
func (h *History) checkRangeRead(p *rangeRead, selected map[string][]*write, inGaps map[string]bool) (violations []string, required int) {
	if p.kind == keyCounting {
		return h.checkCount(p, selected, inGaps)
	}

	report := func(key, violation string) {
		if violation != "" && !inGaps[key] {
			violations = append(violations, fmt.Sprintf("key %s: %v %s", key, p, violation))
		}
	}

	for key, writes := range selected {
		if !inGaps[key] {
			required += h.checkRequiredTerms(p, writes, func(format string, args ...any) { report(key, fmt.Sprintf(format, args...)) })
		}
	}

	// The buckets of a history always have keys, and the hits of a drop are what no longer exists.
	if p.kind != bucketList && p.kind != prefixDrop {
		for _, hit := range p.hits {
			report(hit.key, h.checkHit(p, hit, selected[hit.key]))
		}
	}
	return violations, required
}

// checkCount verifies that a count lies between the keys that a list must have and those that it may have.
func (h *History) checkCount(p *rangeRead, selected map[string][]*write, inGaps map[string]bool) (violations []string, required int) {
	possible := 0
	for key, writes := range selected {
		if !inGaps[key] && h.checkRequiredTerms(p, writes, func(string, ...any) {}) > 0 {
			required++
		}
		if inGaps[key] || h.checkHit(p, rangeHit{termKey: termKey{key: key}}, writes) == "" {
			possible++
		}
	}

	if p.count < required || p.count > possible {
		violations = append(violations, fmt.Sprintf("%v counts %d keys, want %d to %d", p, p.count, required, possible))
	}
	return violations, required
}

// mustKnow reports whether a write quorum had acknowledged w before the read began, and no data
// loss excuses the read. Fallback nodes count towards that quorum.
func (h *History) mustKnow(p *rangeRead, w *write) bool {
	if w.asked != nil && w.asked.rings != nil && !w.asked.rings.isInScopeOf(p, w) {
		return false
	}
	return w.isMajority && !w.acked.IsZero() && w.acked.Before(p.start) && !h.readMayMiss(w, p.end)
}

// checkRequiredTerms verifies that the page has the terms of each value of one key that it must know,
// and that nothing may have replaced. It returns the number of these terms.
func (h *History) checkRequiredTerms(p *rangeRead, writes []*write, report func(format string, args ...any)) (required int) {
	for _, w := range writes {
		mayBeDropped := p.kind != prefixDrop && !w.dropStart.IsZero() && !w.dropStart.After(p.end)
		if mayBeDropped || !h.mustKnow(p, w) || h.mayBeHidden(w, writes, p.end) {
			continue
		}
		name, _ := p.nameOf(w.key)
		for _, term := range p.termsOf(w) {
			want := termKey{term, name}
			if !p.covers(want) {
				continue
			}
			required++
			if i := slices.IndexFunc(p.hits, func(hit rangeHit) bool { return hit.termKey == want }); i < 0 {
				report("misses the term %d of %s", term, w.describe())
			} else if p.values && !p.hits[i].writes[w.id] {
				report("misses the value of %s", w.describe())
			}
		}
	}
	return required
}

// mayBeHidden reports whether the value of w may have expired or been replaced by the time until.
// With last-write-wins, it may also have lost against any write that it has not replaced itself.
func (h *History) mayBeHidden(w *write, writes []*write, until time.Time) bool {
	if w.ttl > 0 && (w.ttl < longTTL || h.longTTLExpired.Load()) ||
		slices.ContainsFunc(writes, func(x *write) bool { return !x.start.After(until) && (x.replaces[w.id] || x.mayReplace[w.id]) }) {
		return true
	}
	if !h.lastWriteWins {
		return false
	}
	replaced := coveredWrites(writes, map[vclock.RequestID]bool{w.id: true}, time.Time{})
	return slices.ContainsFunc(writes, func(x *write) bool { return !x.start.After(until) && !replaced[x.id] })
}

// checkHit verifies that a value with the hit's term may have existed during the query, and that the
// hit's object has no replaced value. writes holds the writes of the hit's key. It returns the
// violation, or "".
func (h *History) checkHit(p *rangeRead, hit rangeHit, writes []*write) string {
	mustKnow := slices.DeleteFunc(slices.Clone(writes), func(w *write) bool { return !h.mustKnow(p, w) })
	for _, r := range findResurrections(h.writes, hit.writes, mustKnow, p.end) {
		if !(h.reaps && r.old.deleted) { // see checkResurrections
			return fmt.Sprintf("returns an object with %s, although it was replaced by %s", r.old.describe(), r.replacedBy.describe())
		}
	}
	candidates, violation := map[vclock.RequestID]bool{}, fmt.Sprintf("returns the term %d, which no value had", hit.term)
	for _, w := range writes {
		switch {
		case !slices.Contains(p.termsOf(w), hit.term) || w.start.After(p.end) || p.values && !hit.writes[w.id]:
		case w.ttl > 0 && w.start.Add(w.ttl).Before(p.start) && !h.hadLateClock.Load():
			violation = fmt.Sprintf("returns the expired term %d of %s", hit.term, w.describe())
		default:
			candidates[w.id] = true
		}
	}
	removed := findResurrections(h.writes, candidates, mustKnow, p.end)
	if len(removed) < len(candidates) {
		// A candidate that only another candidate has replaced is harmless, because the other one has the term too.
		return ""
	}
	if len(removed) > 0 {
		r := slices.MaxFunc(removed, func(a, b resurrection) int { return a.old.start.Compare(b.old.start) })
		violation = fmt.Sprintf("returns the removed term %d of %s, which was replaced by %s", hit.term, r.old.describe(), r.replacedBy.describe())
	}
	return violation
}
