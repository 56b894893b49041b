package bulk

import (
	"context"
	"errors"
	"slices"
	"strings"

	"cartwheel/client"
)

// This file stores values in consistent bucket types. Their keys have no siblings, so a write that must not destroy a
// value is conditional. If its condition fails, the key is compared with the value, which makes every attempt safe to
// repeat without a request id.

const builtInConsistentType = "consistent"

// maxCopyConflicts limits how often the import of one key starts again because a client has changed the key.
const maxCopyConflicts = 5

var (
	errOneValue = errors.New("the key has siblings, but a consistent bucket type keeps only one value per key; " +
		"merge the siblings in the source")
	errHasOtherValue = errors.New("the key already has a different value, and a consistent bucket type keeps no siblings; " +
		"use --replace to overwrite the value")
)

// isConsistent reports whether the bucket's type is consistent, or will be created as such by the first write.
func (s *storer) isConsistent(ctx context.Context) (bool, error) {
	if !isCustomType(s.bucket.Type) {
		return false, nil
	}
	if known := s.consistent.Load(); known != nil {
		return *known, nil
	}
	props, err := s.client.Properties(ctx, s.bucket)
	if isUnknownType(err) {
		return s.bucket.Type == builtInConsistentType, nil // The writes report any other missing type.
	}
	if err != nil {
		return false, err
	}
	consistent := props["consistent"] == true
	s.consistent.Store(&consistent)
	return consistent, nil
}

// isKnownConsistent is like isConsistent, but sends no request.
func (s *storer) isKnownConsistent() bool {
	if known := s.consistent.Load(); known != nil {
		return *known
	}
	return s.bucket.Type == builtInConsistentType
}

// storeConsistent makes one attempt to store plain items, and sets the err field of each. Unless replace is set, an item
// is written only if its key has no value, or still has the version in the item's context.
func (s *storer) storeConsistent(ctx context.Context, items []*loadItem, replace bool) {
	items = slices.DeleteFunc(slices.Clone(items), func(i *loadItem) bool {
		i.err = errOneValue
		return !i.reduceToOneValue()
	})
	if replace {
		for _, i := range items {
			i.context = ""
			if !i.contextFetched { // A resumed load must write again, because it also repeats the key's earlier records.
				i.values[0].requestID, i.contextFetched = client.NewRequestID(), true
			}
		}
		s.overwrite(ctx, items)
		return
	}
	s.putConditionally(ctx, items)
	var again []*loadItem
	for _, i := range items {
		failed, isRefused := errors.AsType[*client.ConditionError](i.err)
		if i.context != "" && (errors.Is(i.err, client.ErrBadContext) || isRefused && failed.Version == 0) {
			i.context = ""
			again = append(again, i)
		}
	}
	s.putConditionally(ctx, again)
	s.acceptEqualValues(ctx, slices.DeleteFunc(items, func(i *loadItem) bool { return !errors.Is(i.err, client.ErrPrecondition) }))
}

// putConditionally writes each item with its context, or else on the condition that the key has no value.
func (s *storer) putConditionally(ctx context.Context, items []*loadItem) {
	quorum := client.Quorum{Consistency: client.ConsistencyLinearizable, Timeout: s.opts.Timeout}
	ops := make([]client.BatchOp, len(items))
	for n, i := range items {
		ops[n] = client.BatchOp{Kind: client.BatchPut, Key: i.key, Value: i.values[0].Value, Context: i.context, IfAbsent: i.context == ""}
	}
	var results []client.BatchResult
	if !slices.ContainsFunc(items, (*loadItem).hasLargeValue) {
		results, _ = s.client.BatchDo(ctx, s.bucket, ops, client.BatchOptions{Quorum: quorum}) // Each result has its error.
	}
	for n, i := range items {
		if results != nil {
			i.err = results[n].Err
			continue
		}
		// The batch was not sent, because one of its items is large, does not fit into JSON, or is invalid.
		_, i.err = s.client.Put(ctx, s.bucket.Key(i.key), ops[n].Value,
			client.PutOptions{Quorum: quorum, Context: i.context, Conditions: client.Conditions{IfAbsent: ops[n].IfAbsent}})
	}
}

// acceptEqualValues reads the keys of items whose condition has failed, and clears the error of those that already have
// the item's value.
func (s *storer) acceptEqualValues(ctx context.Context, items []*loadItem) {
	quorum := client.Quorum{Timeout: s.opts.Timeout}
	ops := make([]client.BatchOp, len(items))
	for n, i := range items {
		ops[n] = client.BatchOp{Kind: client.BatchGet, Key: i.key}
	}
	results, _ := s.client.BatchDo(ctx, s.bucket, ops, client.BatchOptions{Quorum: quorum, ReadLimit: batchReadLimit}) // Each result has its error.
	for n, i := range items {
		var have *client.Object
		if results != nil && !errors.Is(results[n].Err, client.ErrReadLimit) && !hasGarbledMetadata(results[n].Object) {
			have, i.err = results[n].Object, results[n].Err
		} else {
			have, i.err = s.client.Get(ctx, s.bucket.Key(i.key), client.GetOptions{Quorum: quorum})
		}
		if errors.Is(i.err, client.ErrNotFound) || i.err == nil && !isSameValue(have.Values[0], i.values[0].Value) {
			i.err = errHasOtherValue
		}
	}
}

// isSameValue reports whether a read has returned the value that a write of want would store.
func isSameValue(have, want client.Value) bool {
	meta := map[string]string{}
	for name, value := range want.Meta {
		meta[strings.ToLower(name)] = value
	}
	want.Meta = meta
	return hashValue(have) == hashValue(want)
}

// copyConsistentOnce is copyOnce for a key of a consistent type. Such a key does not show whether it was deleted, so a key
// without a value is always copied.
func (c *keyCopy) copyConsistentOnce(ctx context.Context) error {
	if len(c.values) > 1 {
		return errOneValue
	}
	for range maxCopyConflicts {
		have, readContext, err := c.readTarget(ctx)
		if err != nil || slices.Equal(have, fingerprints(c.values)) {
			return err
		}
		if len(have) > 0 && !c.replace {
			break
		}
		c.wrote = true
		opts := client.PutOptions{Quorum: client.Quorum{Consistency: client.ConsistencyLinearizable}, Context: readContext}
		if err := c.put(ctx, c.values[0], opts); !errors.Is(err, client.ErrPrecondition) {
			return err
		}
	}
	return errDiffers
}
