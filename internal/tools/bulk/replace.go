package bulk

import (
	"context"
	"errors"
	"slices"

	"cartwheel/client"
)

// replaceItems makes one attempt to overwrite the key of each item, with a context that it reads
// first. The keys must differ. Retries reuse that context, so that they do not replace values that
// an earlier attempt has stored. A put without a context would fail with require_context, and would add a
// sibling while most owners are down.
func (s *storer) replaceItems(ctx context.Context, items []*loadItem) {
	items = s.filterStorable(ctx, items)
	lacksContext := func(i *loadItem) bool { return !i.contextFetched }

	s.fetchContextsTogether(ctx, selectItems(items, lacksContext))
	s.overwrite(ctx, slices.DeleteFunc(items, lacksContext))
}

// overwrite sends items with the contexts that they have, in a batch where that is possible.
func (s *storer) overwrite(ctx context.Context, items []*loadItem) {
	var batch []*loadItem
	for _, i := range items {
		if len(items) == 1 || i.hasLargeValue() {
			s.putItem(ctx, i)
		} else {
			batch = append(batch, i)
		}
	}

	s.sendBatch(ctx, batch)
	for _, i := range batch {
		i.mayHaveSiblings = false // Only another client can have caused siblings.
	}
}

// fetchContextsTogether gives each item its key's current context, or else sets the item's err field.
func (s *storer) fetchContextsTogether(ctx context.Context, items []*loadItem) {
	var results []client.BatchResult
	if len(items) > 1 {
		gets := make([]client.BatchOp, len(items))
		for n, i := range items {
			gets[n] = client.BatchOp{Kind: client.BatchGet, Key: i.key}
		}

		opts := client.BatchOptions{Quorum: s.readQuorum(), ReadLimit: batchReadLimit, Scan: true}
		results, _ = s.client.BatchDo(ctx, s.bucket, gets, opts) // Each result has its error.
	}

	for n, i := range items {
		// There are no results if a key does not fit into a batch. A HEAD also skips large old values.
		if results != nil && !errors.Is(results[n].Err, client.ErrReadLimit) {
			i.useContextOf(results[n].Object, results[n].Err)
		} else {
			i.useContextOf(s.client.Head(ctx, s.bucket.Key(i.key), client.GetOptions{Quorum: s.readQuorum()}))
		}

		if i.contextFetched {
			s.contextsRead.Add(1)
		}
	}
}

// readQuorum returns those options of the load's writes that apply to a read.
func (s *storer) readQuorum() client.Quorum {
	q := s.opts.Quorum
	return client.Quorum{Consistency: q.Consistency, NodeConfirms: q.NodeConfirms, Timeout: q.Timeout}
}

// useContextOf makes the item replace whatever a read of its key has returned. The context of a
// deleted key is that of its tombstone.
func (i *loadItem) useContextOf(o *client.Object, readErr error) {
	missing, isMissing := errors.AsType[*client.NotFoundError](readErr)
	switch {
	case isMissing:
		i.context = missing.Context
	case readErr == nil:
		i.context = o.Context
	default:
		i.err = readErr
		return
	}

	i.contextFetched, i.err = true, nil
	for n := range i.values {
		i.values[n].requestID = i.end.requestID(n, i.context)
	}
}

// selectItems returns a new slice with the items that match.
func selectItems(items []*loadItem, matches func(*loadItem) bool) []*loadItem {
	return slices.DeleteFunc(slices.Clone(items), func(i *loadItem) bool { return !matches(i) })
}
