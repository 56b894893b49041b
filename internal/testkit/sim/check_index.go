package sim

import (
	"fmt"
	"slices"
	"time"

	"cartwheel/vclock"
)

// checkOrder verifies the rules that need no history: the hits are in the range, sorted, unique, and
// within the limit. It returns the violation, or "".
func (p *indexPage) checkOrder() string {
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

// checkQueries verifies successful queries against the writes. It returns the violations, and the
// number of terms that the queries were required to return. It must run after Check, which works out
// what the deletes without a context have replaced.
func (h *History) checkQueries(pages []*indexPage) (violations []string, required int) {
	h.mu.Lock()
	defer h.mu.Unlock()
	buckets := map[string]map[string][]*write{}
	for _, w := range h.writes {
		if buckets[w.key.Bucket] == nil {
			buckets[w.key.Bucket] = map[string][]*write{}
		}
		buckets[w.key.Bucket][w.key.Key] = append(buckets[w.key.Bucket][w.key.Key], w)
	}
	for _, p := range pages {
		report := func(key, format string, args ...any) {
			violations = append(violations, fmt.Sprintf("key %s: %v %s", key, p, fmt.Sprintf(format, args...)))
		}
		for key, writes := range buckets[p.bucket] {
			required += h.checkRequiredTerms(p, writes, func(format string, args ...any) { report(key, format, args...) })
		}
		for _, hit := range p.hits {
			if violation := h.checkHit(p, hit, buckets[p.bucket][hit.key]); violation != "" {
				report(hit.key, "%s", violation)
			}
		}
	}
	return violations, required
}

// queryMustKnow reports whether a write quorum had acknowledged w before the query began, and no data
// loss excuses the query. Fallback nodes count towards that quorum, unless the query has warned.
func (h *History) queryMustKnow(p *indexPage, w *write) bool {
	isOnMostOwners := w.receipt.Ring == p.ringVersion && 2*w.receipt.Primaries > w.receipt.N
	if p.isPartial && p.isUncertain && !isOnMostOwners {
		return false
	}
	if w.asked != nil && w.asked.rings != nil && !w.asked.rings.isInScopeOf(p, w) {
		return false
	}
	return w.isMajority && !w.acked.IsZero() && w.acked.Before(p.start) && !h.readMayMiss(w, p.end)
}

// checkRequiredTerms verifies that the page has the terms of each value of one key that it must know,
// and that nothing may have replaced. It returns the number of these terms.
func (h *History) checkRequiredTerms(p *indexPage, writes []*write, report func(format string, args ...any)) (required int) {
	for _, w := range writes {
		if w.terms == nil || !h.queryMustKnow(p, w) || h.mayBeHidden(w, writes, p.end) {
			continue
		}
		for _, term := range w.terms {
			want := termKey{term, w.key.Key}
			if !p.covers(want) {
				continue
			}
			required++
			if i := slices.IndexFunc(p.hits, func(hit indexHit) bool { return hit.termKey == want }); i < 0 {
				report("misses the term %d of %s", term, w.describe())
			} else if p.values && !p.hits[i].writes[w.id] {
				report("returns an object without the value of %s", w.describe())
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
func (h *History) checkHit(p *indexPage, hit indexHit, writes []*write) string {
	mustKnow := slices.DeleteFunc(slices.Clone(writes), func(w *write) bool { return !h.queryMustKnow(p, w) })
	for _, r := range findResurrections(h.writes, hit.writes, mustKnow, p.end) {
		if !(h.reaps && r.old.deleted) { // see checkResurrections
			return fmt.Sprintf("returns an object with %s, although it was replaced by %s", r.old.describe(), r.replacedBy.describe())
		}
	}
	candidates, violation := map[vclock.RequestID]bool{}, fmt.Sprintf("returns the term %d, which no value had", hit.term)
	for _, w := range writes {
		switch {
		case !slices.Contains(w.terms, hit.term) || w.start.After(p.end) || p.values && !hit.writes[w.id]:
		case w.ttl > 0 && w.start.Add(w.ttl).Before(p.start):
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
