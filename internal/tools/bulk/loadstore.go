package bulk

import (
	"context"
	"errors"
	"slices"
	"time"

	"cartwheel/client"
	"cartwheel/internal/tools/job"
)

// This file reads the keys of a load's records, and writes what [comparison.decide] asks for.

// A step is what remains to be done for an item. A retry continues with the same step, and so with the same context.
type step int

const (
	comparing step = iota
	writing
	verifying // like comparing, for a record that has been written
	finished
)

// emptinessTimeout limits the list that finds out whether the bucket is empty.
const emptinessTimeout = 5 * time.Second

// isBucketEmpty reports whether the bucket is known to have no values.
func (l *Loader) isBucketEmpty(ctx context.Context) bool {
	isEmpty, _ := findsNoKey(ctx, &l.runner, l.Client, l.Bucket, emptinessTimeout)
	return isEmpty // After an error, the load reads each key, and reports the errors of those reads.
}

// Gaps returns a [*client.PartialError] if unreachable members may have values that the load has not seen, and otherwise nil.
func (l *Loader) Gaps() error { return l.runner.Gaps() }

// findsNoKey reports whether the members that can be read have no key of the bucket. r keeps any gaps.
func findsNoKey(ctx context.Context, r *job.Runner, c *client.Client, bucket client.Bucket, timeout time.Duration) (isEmpty bool, err error) {
	err = r.ReadDespiteGaps(func(isPartial bool) error {
		page, err := c.KeysPage(ctx, bucket, client.ListOptions{Limit: 1, Scope: client.ScopeCluster, Timeout: timeout, Partial: isPartial})
		isEmpty = err == nil && len(page.Names) == 0
		if len(page.Gaps) > 0 {
			return &client.PartialError{Gaps: page.Gaps}
		}
		return err
	})
	return isEmpty, err
}

// storeItems makes one attempt to finish items, whose keys must differ. It sets the err field of each.
func (l *Loader) storeItems(ctx context.Context, items []*loadItem) {
	isConsistent, err := l.storer.isConsistent(ctx)
	needsNoRead := isConsistent && l.Replace && l.Resume == nil // Such a write needs no context.

	for _, i := range items {
		switch {
		case err != nil:
			i.err = err
		case i.typed != nil:
			i.err = l.storeTyped(ctx, i)
		default:
			i.err = l.storer.fitSiblings(ctx, i, isConsistent)
		}
		if needsNoRead && !i.isExpired() {
			i.step = writing
		}
	}

	l.compareItems(ctx, itemsAt(items, comparing), isConsistent)
	l.writeItems(ctx, itemsAt(items, writing), isConsistent)
	l.compareItems(ctx, itemsAt(items, verifying), isConsistent)
}

// itemsAt returns the plain items that have reached a step without an error.
func itemsAt(items []*loadItem, s step) []*loadItem {
	return slices.DeleteFunc(slices.Clone(items), func(i *loadItem) bool { return i.step != s || i.err != nil || i.typed != nil })
}

// A keyState is the result of reading a key.
type keyState struct {
	values  []client.Value // without tombstones
	context string         // empty if the key was never written or has been reaped
	exists  bool           // the key has a value, even if the read has omitted it
}

// compareItems reads the keys of items, and moves each item to its next step.
func (l *Loader) compareItems(ctx context.Context, items []*loadItem, isConsistent bool) {
	if len(items) == 0 {
		return
	}

	states := l.readKeys(ctx, items, isConsistent)
	var mayBeReaped bool
	var err error
	if l.Replace || slices.ContainsFunc(states, func(s keyState) bool { return !s.exists }) {
		mayBeReaped, err = l.mayHaveReaped(ctx) // A round can run at any time, so this must follow the reads.
	}

	for n, i := range items {
		if i.err == nil {
			i.err = err
		}
		if i.err == nil {
			l.runner.NoteServed() // The reads alone can use up a rate limit.
			i.err = l.compareItem(ctx, i, states[n], mayBeReaped, isConsistent)
		}
	}
}

func (l *Loader) compareItem(ctx context.Context, i *loadItem, key keyState, mayBeReaped, isConsistent bool) error {
	hasTTL, err := l.storer.expiresByDefault(ctx, key.values)
	if err != nil {
		return err
	}

	found, hasOthers := matchValues(key.values, i.values, hasTTL)
	isComplete := true
	for n, v := range i.values {
		isComplete = isComplete && (found[n] || hasExpired(v.ExpireAt))
	}
	isPart := len(key.values) > 0 && !hasOthers

	c := l.describe(i)
	c.hasValue, c.mayBeReaped = key.exists, mayBeReaped
	c.hasRecord = key.context != "" && !isConsistent // Every linearizable key has a context.
	c.isEqual, c.isPart = isPart && isComplete, isPart && !isComplete
	c.isExported = i.exported != "" && i.exported == key.context
	c.replace = c.replace && !(c.isEqual && i.exceedsObjectLimit()) // Such values could not be written again.

	next, err := c.decide()
	switch {
	case err != nil:
		return err
	case next == writeNothing:
		i.step = finished
	case next == writeMissing:
		for n := range i.values {
			i.values[n].stored = found[n]
		}
		i.step, i.hadRecord = writing, true
	default:
		i.step, i.context, i.hadRecord, i.hadValue = writing, key.context, key.context != "", key.exists
	}
	return nil
}

// describe returns the part of an item's comparison that does not depend on the key.
func (l *Loader) describe(i *loadItem) comparison {
	return comparison{replace: l.Replace, isResumed: l.Resume != nil, wasWritten: i.step == verifying, isExpired: i.isExpired()}
}

// readKeys returns the states of the items' keys, or else sets an item's err field. It reads a majority of the owners,
// because a smaller quorum could miss a value.
func (l *Loader) readKeys(ctx context.Context, items []*loadItem, isConsistent bool) []keyState {
	opts := client.GetOptions{Quorum: strictQuorum(), Resolve: client.ResolveSiblings}
	if isConsistent {
		opts = client.GetOptions{} // A node would warn that these options have no effect.
	}
	opts.Timeout = l.Put.Timeout

	gets := make([]client.BatchOp, len(items))
	for n, i := range items {
		gets[n] = client.BatchOp{Kind: client.BatchGet, Key: i.key}
	}
	batch := client.BatchOptions{Quorum: opts.Quorum, Resolve: opts.Resolve, ReadLimit: batchReadLimit, Scan: true}
	results, _ := l.storer.client.BatchDo(ctx, l.Bucket, gets, batch) // Each result has its error.

	states := make([]keyState, len(items))
	for n, i := range items {
		// There are no results if a key does not fit into a batch.
		if results != nil && !errors.Is(results[n].Err, client.ErrReadLimit) && !hasGarbledMetadata(results[n].Object) {
			states[n], i.err = newKeyState(results[n].Object, results[n].Err)
			continue
		}

		read := l.storer.client.Get
		if l.Replace && l.Resume == nil && !i.exceedsObjectLimit() {
			read = l.storer.client.Head // The old values may be large, and do not matter.
		}
		states[n], i.err = newKeyState(read(ctx, l.Bucket.Key(i.key), opts))
	}
	return states
}

func newKeyState(o *client.Object, readErr error) (keyState, error) {
	if missing, ok := errors.AsType[*client.NotFoundError](readErr); ok {
		return keyState{context: missing.Context}, nil
	}
	if isUnknownType(readErr) { // A write creates a built-in type, and reports any other.
		return keyState{}, nil
	}
	if readErr != nil {
		return keyState{}, readErr
	}

	values := slices.DeleteFunc(o.Values, func(v client.Value) bool { return v.Deleted })
	return keyState{values: values, context: o.Context, exists: len(values) > 0 || len(o.Values) == 0}, nil
}

// writeItems writes items, and moves those that succeed to their next step.
func (l *Loader) writeItems(ctx context.Context, items []*loadItem, isConsistent bool) {
	for _, i := range items {
		if i.exceedsObjectLimit() {
			i.err = errSiblingsTooLarge
		}
		if i.idTime.IsZero() {
			i.idTime, i.mayHaveBeenSent = l.origin.idTime(i.hadRecord, time.Now()), l.Resume != nil
		}
	}

	items = itemsAt(items, writing)
	l.storer.putItems(ctx, items, isConsistent, l.Replace)

	for _, i := range items {
		// A key that remembers the request id from the interrupted load discards the write, although that succeeds.
		mayBeDiscarded := l.Resume != nil && (i.hadRecord || isConsistent)
		wasRefused := errors.Is(i.err, client.ErrPrecondition) || errors.Is(i.err, client.ErrRequestIDReused)

		switch {
		case wasRefused, job.IsForgotten(i.err):
			i.step, i.err = verifying, nil
		case i.err != nil:
		case mayBeDiscarded:
			i.step, i.isWritten = verifying, true
		default:
			i.step, i.isWritten = finished, true
		}
	}
}

// storeTyped makes one attempt to store an item that has a data type. See planOperations about Replace.
func (l *Loader) storeTyped(ctx context.Context, i *loadItem) error {
	if i.typedWrite == nil {
		if err := l.planTyped(ctx, i); err != nil {
			return err
		}
	}

	planned := len(i.typedWrite.operations)
	err := l.storer.applyTyped(ctx, i.typedWrite, l.Put.Quorum)
	i.isWritten = i.isWritten || len(i.typedWrite.operations) < planned

	if l.Replace && !i.removesFirst && i.typedWrite.mayFitAfterRemovals(err) {
		i.typedWrite, i.removesFirst = nil, true
		return l.storeTyped(ctx, i)
	}
	return err
}

// planTyped reads the key of an item that has a data type, and sets i.typedWrite.
func (l *Loader) planTyped(ctx context.Context, i *loadItem) (err error) {
	if err := l.storer.checkDataType(ctx, i.typed.Type); err != nil {
		return err
	}
	w := typedWrite{key: l.Bucket.Key(i.key), expires: i.typed.Expires}
	if w.target, err = l.storer.readTypedTarget(ctx, w.key, i.typed.Type); err != nil {
		return err
	}

	have := w.target.value
	if w.operations, err = planInOrder(have, i.typed, l.Replace, i.removesFirst); err != nil {
		return err
	}
	switch {
	case have == nil:
	case !l.Replace:
		w.expires = have.Expires
	case len(w.operations) == 0 && !have.Expires.Equal(w.expires):
		w.operations = []client.Operation{fromMapOp(have.Type, client.MapOp{})}
	}

	c := l.describe(i)
	c.replace = true // The plan has no conflict.
	c.hasValue, c.isEqual = have != nil, have != nil && len(w.operations) == 0
	if have == nil {
		c.hasRecord = w.target.version != ""
		if c.mayBeReaped, err = l.mayHaveReaped(ctx); err != nil {
			return err
		}
	} else if have.Type == client.TypeHLL {
		c.wasWritten = false // Only another merge can ensure that a sketch contains the record's.
	}

	next, err := c.decide()
	if err != nil {
		return err
	}
	if next == writeNothing {
		w.operations = nil
	}
	i.typedWrite = &w
	return nil
}
