package bulk

import (
	"context"
	"errors"
	"net/http"
	"slices"

	"cartwheel/client"
)

// counterContentType is the content type of a counter's stored state, in both Cartwheel and Riak.
const counterContentType = "application/riak_counter"

// getTyped reads a key as a value of a data type.
func (e *Exporter) getTyped(ctx context.Context, key string, q client.Quorum) (*client.TypedValue, error) {
	return e.objects().GetTyped(ctx, e.Bucket.Key(key), client.TypedGetOptions{Quorum: q, IncludeSketch: e.dataType == client.TypeHLL})
}

// mayBeCounter reports whether the object of an ordinary bucket looks like a counter of Riak 1.4.
func (e *Exporter) mayBeCounter(o *client.Object) bool {
	return o != nil && !isCustomType(e.Bucket.Type) &&
		slices.ContainsFunc(o.Values, func(v client.Value) bool { return !v.Deleted }) &&
		!slices.ContainsFunc(o.Values, func(v client.Value) bool {
			return !v.Deleted && (v.ContentType != counterContentType || len(v.Meta)+len(v.Extra) > 0)
		})
}

// getCounter reads a key for which mayBeCounter is true. It returns neither a value nor an error if
// the key has a plain value with the content type of a counter, or if the node or the bucket does not
// support counters. The caller then exports the object as it is.
func (e *Exporter) getCounter(ctx context.Context, key string) (*client.TypedValue, error) {
	v, err := e.getTyped(ctx, key, e.Read.Quorum)
	if s, ok := errors.AsType[*client.StatusError](err); ok &&
		(s.Status == http.StatusConflict || s.Status == http.StatusNotFound || s.Status == http.StatusNotImplemented) {
		return nil, nil
	}
	return v, err
}

// isEmptyOnAllOwners reports whether a key has an object, but no value of its data type, even if all
// owners are read. Concurrent deletes can leave such a key in the key list, because each of them has
// kept only what the other has removed.
func (e *Exporter) isEmptyOnAllOwners(ctx context.Context, key string) bool {
	_, err := e.objects().Head(ctx, e.Bucket.Key(key), client.GetOptions{Quorum: client.Quorum{R: "all", PR: "all", Timeout: e.Read.Timeout}})
	missing, ok := errors.AsType[*client.NotFoundError](err)
	return ok && missing.Context != ""
}
