package crdt

import (
	"bytes"
	"cmp"
	"slices"

	"cartwheel/vclock"
)

// deferredRemoval is the part of a removal that concerns operations of one actor which the state does not include. It removes
// what that actor wrote inside path, up to the operation through, and stays until the state includes that operation. Such
// operations are dormant, or did not fit on a full disk (legacy.go), or had not reached a replica of an earlier release.
type deferredRemoval struct {
	path    path
	through vclock.Dot
	time    int64 // Unix milliseconds; only the PreviousRelease uses it
}

// compareDeferred puts the removal that covers the most first, among those for one path and actor.
func compareDeferred(a, b *deferredRemoval) int {
	return cmp.Or(bytes.Compare(a.path, b.path), a.through.Actor.Compare(b.through.Actor),
		cmp.Compare(b.through.Counter, a.through.Counter), cmp.Compare(b.time, a.time))
}

// withoutSubsumed keeps only the first removal for each path and actor in a sorted list.
func withoutSubsumed(list []deferredRemoval) []deferredRemoval {
	return slices.CompactFunc(list, func(a, b deferredRemoval) bool {
		return a.through.Actor == b.through.Actor && bytes.Equal(a.path, b.path)
	})
}

// addDeferred adds an unsorted list of deferred removals to the state.
func (s *state) addDeferred(list []deferredRemoval) {
	if len(list) > 0 {
		sortBy(list, compareDeferred)
		s.deferred = withoutSubsumed(union(s.deferred, list, compareDeferred))
	}
}

// remover applies a series of removals to a state. It only marks the removed entries until finish is called, so that
// many removals from a large set take linear time.
type remover struct {
	*state
	copies        unseenCopies   // operations that may count as covered by the context
	increments    incrementIndex // built on first use
	cancellations []cancellation
	keepsTotal    bool // a counter or a sketch keeps something that the context covers
}

// markRemoved marks an entry for finish to delete. No real dot has the counter 0.
func markRemoved(e *entry) { e.dot.Counter = 0 }

// isRemoved reports whether a remover has marked the entry.
func isRemoved(e entry) bool { return e.dot.Counter == 0 }

// removeCovered removes the entries inside p that the context covers, and reports whether p had any entry.
func (r *remover) removeCovered(p path, context vclock.Clock) (existed bool) {
	entries := r.entriesIn(p)
	for i := range entries {
		e := &entries[i]
		if isRemoved(*e) {
			continue
		}
		existed = true
		// A counter's entry sums many operations, so the context may cover a part of it without covering its dot.
		kind := e.path.kindIn(r.typ)
		if kind == kindCounter {
			r.cancelShare(e, context.Get(e.dot.Actor))
		}

		switch {
		case context.Covers(e.dot), r.copies.isRemovable(e, kind):
			markRemoved(e)
		case kind == kindSketch && overlap(r.clock, context): // Nothing can be subtracted from a sketch.
			r.keepsTotal = true
		}
	}
	return existed
}

// cancelShare cancels the part of the share in e that ends with its actor's operation number through. If the share has
// grown since then by more operations than the ledger holds, that part is unknown, and the whole share stays.
func (r *remover) cancelShare(e *entry, through uint64) {
	h, _ := decodeShare(e)
	if through < h.first {
		return
	}
	if through < h.last {
		if r.increments == nil {
			r.increments = indexIncrements(r.ledger)
		}
		var known bool
		if h, known = r.increments.rewind(e, through); !known {
			// Another removal may already have cancelled the same part.
			if !r.hasCancelled(cancellation{path: e.path, actor: e.dot.Actor, first: h.first, last: through}) {
				r.keepsTotal = true
			}
			return
		}
	}
	r.cancellations = append(r.cancellations, cancellation{e.path, e.dot.Actor, h.first, h.last, h.total, false})
}

// finish deletes the marked entries from the state, and adds the cancellations to it.
func (r *remover) finish() {
	r.entries = slices.DeleteFunc(r.entries, isRemoved)
	r.addCancellations(r.cancellations)
}

// applyDeferred applies the deferred removals, and drops those whose operations have all arrived.
func (s *state) applyDeferred() {
	if len(s.deferred) == 0 {
		return
	}
	r := remover{state: s}
	for _, d := range s.deferred {
		r.removeCovered(d.path, vclock.Clock{d.through})
	}
	r.finish()
	s.deferred = slices.DeleteFunc(s.deferred, func(d deferredRemoval) bool { return s.clock.Covers(d.through) })
}

// applyRemovals applies the removals of an update. Without any context, they remove everything that the state has. Without
// a context from the client, the item of a removal must exist. A context also covers the given copies.
func (s *state) applyRemovals(u *Update, copies unseenCopies) error {
	s.deferred = slices.DeleteFunc(s.deferred, func(d deferredRemoval) bool { return s.clock.Covers(d.through) })
	if len(u.removals) == 0 {
		return nil
	}
	context := s.clock
	if u.isLimitedByContext() {
		context = u.Context.Unmarked()
	}
	r := remover{state: s, copies: copies}
	for _, removal := range u.removals {
		existed := r.removeCovered(removal.path, context)
		if !existed && removal.mustExist && !u.HasContext {
			return newError(ErrNotPresent, "not_present: the %s does not exist, so nothing was changed; "+
				"a remove with the context of a read succeeds in that case", removal.path.describe())
		}

		// A client that has sent no context accepts that concurrent operations are removed too.
		if r.keepsTotal && !u.HasContext {
			r.keepsTotal = false
			r.removeCovered(removal.path, s.clock)
		}
		if r.keepsTotal {
			return oldContextError(removal.path)
		}
	}
	r.finish()
	if len(r.cancellations) > 0 && !context.Descends(s.clock) {
		s.cancelDuplicates() // The context may have covered only some copies of an increment.
	}
	return nil
}

func oldContextError(p path) error {
	return newError(ErrOldContext, "the %s has had updates since the context was read, and its old total cannot be separated from them, "+
		"so nothing was changed; read the key again and use the new context, or send no context to remove those updates too", p.describe())
}
