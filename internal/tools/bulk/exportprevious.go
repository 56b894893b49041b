package bulk

import (
	"context"
	"errors"

	"cartwheel/client"
	"cartwheel/internal/tools/recordfile"
)

// writeFromPreviousRelease exports through a node of the PreviousRelease, 0.14.0, one key at a time. The
// lists of such a node have no read options, and skip the values that only hints have.
func (e *Exporter) writeFromPreviousRelease(ctx context.Context, opts client.ListOptions) error {
	opts.Sorted = true
	for name, err := range e.Client.Keys(ctx, e.Bucket, opts) {
		if err != nil {
			return err
		}

		key := e.Bucket.Key(name)
		record, err := e.readKey(ctx, key)
		if errors.Is(err, client.ErrNotFound) {
			if err = e.confirmDeleted(ctx, name); err != nil && e.isEmptyOnAllOwners(ctx, key) {
				err = nil
			}
		}

		if err == nil {
			err = e.write(record)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// readKey is like readAgain for a key of which only the name is known.
func (e *Exporter) readKey(ctx context.Context, key client.Key) (r recordfile.Record, err error) {
	hit := client.Hit{Key: key}
	if e.dataType != "" {
		opts := client.TypedGetOptions{Quorum: e.readOptions().Quorum, IncludeSketch: e.dataType == client.TypeHLL}
		hit.Typed, err = e.objects().GetTyped(ctx, key, opts)
	} else {
		hit.Object, err = e.objects().Get(ctx, key, e.readOptions())
	}

	switch {
	case err != nil:
		return recordfile.Record{Key: key.Key}, err
	case e.needsOwnRead(hit):
		return e.readAgain(ctx, hit)
	}
	return toRecord(hit), nil
}

// isEmptyOnAllOwners reports whether a key has an object, but no value of its data type, even if all
// owners are read. Concurrent deletes can leave such a key in the key list, because each of them has
// kept only what the other has removed.
func (e *Exporter) isEmptyOnAllOwners(ctx context.Context, key client.Key) bool {
	if e.dataType == "" {
		return false
	}

	_, err := e.objects().Head(ctx, key, client.GetOptions{Quorum: client.Quorum{R: "all", PR: "all", Timeout: e.Read.Timeout}})
	missing, ok := errors.AsType[*client.NotFoundError](err)
	return ok && missing.Context != ""
}
