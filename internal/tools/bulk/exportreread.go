package bulk

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"cartwheel/client"
	"cartwheel/internal/base/concurrent"
	"cartwheel/internal/tools/recordfile"
)

// This file reads the objects again that a list cannot show exactly: the counters of Riak 1.4, and
// metadata that may not be UTF-8.

const (
	// counterContentType is the content type of a counter's stored state, in both Cartwheel and Riak.
	counterContentType = "application/riak_counter"
	// maxGroupKeys is the number of keys that are read again at once.
	maxGroupKeys = 16
)

// needsOwnRead reports whether a listed object may differ from its record.
func (e *Exporter) needsOwnRead(hit client.Hit) bool {
	return hit.Typed == nil && (hasGarbledMetadata(hit.Object) || e.mayBeCounter(hit.Object))
}

// isFullGroup reports whether no further key may be read together with these.
func isFullGroup(hits []client.Hit) bool {
	size := 0
	for _, hit := range hits {
		size += bodyBytes(hit.Object.Values)
	}
	return len(hits) == maxGroupKeys || size > batchReadLimit
}

// writeGroup reads listed keys again, and writes them up to the first one that has failed.
func (e *Exporter) writeGroup(ctx context.Context, hits []client.Hit) error {
	if len(hits) == 0 {
		return nil
	}

	records := make([]recordfile.Record, len(hits))
	errs := make([]error, len(hits))
	err := concurrent.Each(ctx, len(hits), len(hits), func(ctx context.Context, i int) error {
		records[i], errs[i] = e.readAgain(ctx, hits[i])
		return nil
	})

	for i := 0; i < len(hits) && err == nil; i++ {
		err = errs[i]
		if errors.Is(err, client.ErrNotFound) {
			err = e.confirmDeleted(ctx, records[i].Key)
		}
		if err == nil {
			err = e.write(records[i])
		}
	}
	return err
}

// readAgain returns the exact record of a listed object. After an error, the record has only its key.
func (e *Exporter) readAgain(ctx context.Context, hit client.Hit) (r recordfile.Record, err error) {
	if hasGarbledMetadata(hit.Object) {
		hit.Object, err = e.objects().Get(ctx, hit.Key, e.readOptions())
	}
	if err == nil && e.mayBeCounter(hit.Object) {
		hit.Typed, err = e.getCounter(ctx, hit.Key)
	}

	if err != nil {
		return recordfile.Record{Key: hit.Key.Key}, err
	}
	return toRecord(hit), nil
}

// confirmDeleted returns nil if a key that a read did not find is no longer listed either. Only lists
// see the writes that hints or a single owner have, so the export otherwise waits for that key.
func (e *Exporter) confirmDeleted(ctx context.Context, key string) error {
	opts := client.ListOptions{Prefix: key, Limit: 1, Scope: e.List.Scope, Partial: e.isPartial}
	page, err := e.Client.KeysPage(ctx, e.Bucket, opts)
	if err == nil && slices.Contains(page.Names, key) {
		return &client.QuorumError{Message: fmt.Sprintf("the key %q is in the bucket's key list, but its latest write has not reached enough owners yet", key)}
	}
	return err
}

// objects returns the client that reads single keys. Riak's paths return the exact bytes of siblings in one response, and
// accept the same options in every bucket type.
func (e *Exporter) objects() *client.Client { return e.Client.RiakAPI() }

func (e *Exporter) readOptions() client.GetOptions {
	opts := e.Read
	opts.R = cmp.Or(opts.R, e.scopeR)
	return opts
}

// readQuorumOfScope returns the R with which reads cover the same zones as the list, or "" for the bucket's own.
func readQuorumOfScope(scope string, isPerZone bool, props map[string]any) string {
	hasLocalQuorums := isPerZone || slices.Contains([]any{props["r"], props["w"], props["rw"]}, any(client.LocalQuorum))
	switch {
	case scope == client.ScopeLocal:
		return client.LocalQuorum
	case hasLocalQuorums && props["consistent"] != true:
		return client.EachQuorum
	}
	return ""
}

// hasGarbledMetadata reports whether the metadata or headers of o contain U+FFFD. The JSON of a list or
// a batch substitutes that character for invalid UTF-8, so the object must be read again on its own.
func hasGarbledMetadata(o *client.Object) bool {
	if o == nil {
		return false
	}
	for _, v := range o.Values {
		if strings.Contains(v.ContentEncoding, "\uFFFD") {
			return true
		}
		for _, value := range v.Meta {
			if strings.Contains(value, "\uFFFD") {
				return true
			}
		}
		for _, values := range v.Extra {
			if strings.Contains(strings.Join(values, ""), "\uFFFD") {
				return true
			}
		}
	}
	return false
}

// mayBeCounter reports whether the object of an ordinary bucket looks like a counter of Riak 1.4.
func (e *Exporter) mayBeCounter(o *client.Object) bool {
	return !isCustomType(e.Bucket.Type) &&
		slices.ContainsFunc(o.Values, func(v client.Value) bool { return !v.Deleted }) &&
		!slices.ContainsFunc(o.Values, func(v client.Value) bool {
			return !v.Deleted && (v.ContentType != counterContentType || len(v.Meta)+len(v.Extra) > 0)
		})
}

// getCounter reads a key for which mayBeCounter is true. It returns neither a value nor an error if
// the key has a plain value with the content type of a counter, or if the node or the bucket does not
// support counters. The caller then exports the object as it is.
func (e *Exporter) getCounter(ctx context.Context, key client.Key) (*client.TypedValue, error) {
	v, err := e.objects().GetTyped(ctx, key, client.TypedGetOptions{Quorum: e.readOptions().Quorum})
	if s, ok := errors.AsType[*client.StatusError](err); ok &&
		(s.Status == http.StatusConflict || s.Status == http.StatusNotFound || s.Status == http.StatusNotImplemented) {
		return nil, nil
	}
	return v, err
}
