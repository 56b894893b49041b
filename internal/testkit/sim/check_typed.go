package sim

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"cartwheel/internal/model/crdt"
	"cartwheel/quorum"
	"cartwheel/vclock"
)

// checkTyped verifies the final value of each typed key, and every value that a read returned,
// against the invariants for data types in the package comment. It reports only the first wrong
// value of each key. The clients must have stopped, and the cluster must have converged.
func (h *History) checkTyped() []string {
	violations := slices.Clone(h.typedViolations)
	for _, k := range h.typedKeys {
		for _, r := range append([]*typedRead{k.final}, k.reads...) {
			if found := (typedCheck{h, k, r}).run(); len(found) > 0 {
				violations = append(violations, found...)
				break
			}
		}
	}
	return violations
}

// typedCheck compares the value r with the requests of the key k.
type typedCheck struct {
	h *History
	k *typedKey
	r *typedRead
}

// run returns the violations in the value.
func (c typedCheck) run() (violations []string) {
	report := func(i item, format string, args ...any) {
		violations = append(violations, fmt.Sprintf("key %s: %v in %s: ", c.k.key.Key, i, c.r.description)+fmt.Sprintf(format, args...))
	}
	creators := map[item][]*typedRequest{}
	for _, q := range c.k.requests {
		for _, i := range q.adds {
			if !q.start.After(c.r.end) {
				creators[i] = append(creators[i], q)
			}
		}
	}
	for _, i := range slices.SortedFunc(maps.Keys(c.r.counts), compareItems) {
		written := slices.DeleteFunc(slices.Clone(creators[i]), func(q *typedRequest) bool { return !q.mayBeWritten })
		switch n := c.r.counts[i]; {
		case len(creators[i]) == 0:
			report(i, "no request has written it")
		case n != 1:
			report(i, "an operation counts %d times: %s", n, creators[i][0].describe())
		case len(written) == 0:
			report(i, "an operation counts although it was reported as not written: %s", creators[i][0].describe())
		case !slices.ContainsFunc(written, func(q *typedRequest) bool { return c.certainRemoval(q, i) == nil }):
			report(i, "a removed operation has come back: %s was removed by %s", written[0].describe(), c.certainRemoval(written[0], i).describe())
		}
	}
	for _, i := range slices.SortedFunc(maps.Keys(creators), compareItems) {
		if c.r.counts[i] != 0 {
			continue
		}
		if at := slices.IndexFunc(creators[i], func(q *typedRequest) bool { return c.mustInclude(q) && !c.mayBeRemoved(q, i) }); at >= 0 {
			report(i, "an acknowledged operation is lost: %s", creators[i][at].describe())
		}
	}
	if q := c.lostExpiry(); q != nil {
		violations = append(violations, fmt.Sprintf("key %s: %s lacks the expiry time of %s", c.k.key.Key, c.r.description, q.describe()))
	}
	return violations
}

// lostExpiry returns a request that is part of the value although the value lacks the request's expiry time, or nil.
// No client clears that time. Only a delete ends it, or the correction of a duplicate, which a replica cannot tell from a delete.
func (c typedCheck) lostExpiry() *typedRequest {
	mayEndExpiry := func(q *typedRequest) bool { return q.isDelete() || len(c.r.dotsOf(q.id)) > 1 }
	if !c.r.isEndless || slices.ContainsFunc(c.k.requests, mayEndExpiry) {
		return nil
	}

	for _, q := range c.k.requests {
		if q.expiry() != 0 && len(c.r.dotsOf(q.id)) > 0 {
			return q
		}
	}
	return nil
}

// mustInclude reports whether the value must reflect the request q. The rules are those for plain
// writes.
func (c typedCheck) mustInclude(q *typedRequest) bool {
	switch {
	case q.acked.IsZero() || c.k.afterLoss:
		return false
	case c.r == c.k.final:
		return !c.h.mayBeLost(&q.write)
	}
	return !c.h.finalOnly && q.mustBeVisibleTo(&c.r.read) && !c.h.readMayMiss(&q.write, c.r.end)
}

// mayBeRemoved reports whether some removal may have covered the item i of the request q.
//
// A context covers the requests that its read returned. It also covers those that had already been
// removed, but another removal accounts for them. A removal without a context may cover every
// request that started before its last attempt ended, or any request if its outcome is unknown.
// It may also do so if the ledger shows that two nodes have applied it, because one of them may have been late.
func (c typedCheck) mayBeRemoved(q *typedRequest, i item) bool {
	return slices.ContainsFunc(c.k.requests, func(d *typedRequest) bool {
		switch {
		case !d.targets(i) || !d.mayBeWritten || d.start.After(c.r.end):
			return false
		case d.source != nil:
			return d.source.counts[q.adds[0]] != 0
		}
		return d.acked.IsZero() || !q.start.After(d.end) || len(c.r.dotsOf(d.id)) > 1
	})
}

// certainRemoval returns a removal that must have removed the item i of the request q from the
// value, or nil if there is none.
//
// An add that two nodes have applied may outlive a removal that saw only one of its dots, but an
// increment may not, once the value includes that dot. The ledger shows whether that has happened, so a mere retry is no excuse.
func (c typedCheck) certainRemoval(q *typedRequest, i item) *typedRequest {
	for _, d := range c.k.requests {
		if !d.targets(i) || d.revocable || !c.hasSeen(d, q) || !c.mustInclude(d) || c.mayBeUndoneByStaleStore(d) {
			continue
		}
		dots := c.r.dotsOf(q.id)
		covered := slices.DeleteFunc(slices.Clone(dots), func(dot vclock.Dot) bool { return d.source != nil && !d.source.clock.Covers(dot) })
		if c.k.typ != crdt.Set && len(covered) > 0 || len(covered) == len(dots) && (d.source != nil || len(dots) <= 1) {
			return d
		}
	}
	return nil
}

// hasSeen reports whether the removal d has certainly seen the request q. Either the client had read
// q, or the quorum of the coordinator's own read overlaps with the quorum that acknowledged q.
func (c typedCheck) hasSeen(d, q *typedRequest) bool {
	if d.source != nil {
		return d.source.counts[q.adds[0]] != 0
	}
	internalRead := read{start: d.start, receipt: quorum.Receipt{Primaries: d.minOwnersRead, N: q.receipt.N}}
	return q.end.Before(d.start) && q.mustBeVisibleTo(&internalRead) && !c.h.readMayMiss(&q.write, d.end)
}

// mayBeUndoneByStaleStore reports whether the removal d was reaped, and a node on an old copy of its
// store may then have applied an operation. If that node has not met a peer yet, the operation
// copies the removed items into a new sibling.
func (c typedCheck) mayBeUndoneByStaleStore(d *typedRequest) bool {
	if !c.h.reaps || len(c.r.dotsOf(d.id)) > 0 {
		return false
	}
	return slices.ContainsFunc(c.h.staleStores, func(restored time.Time) bool {
		return restored.After(d.start) && slices.ContainsFunc(c.k.requests, func(q *typedRequest) bool {
			return !q.end.Before(restored) && len(c.r.dotsOf(q.id)) > 0
		})
	})
}
