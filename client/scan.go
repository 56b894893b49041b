package client

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"strconv"
)

// ScanOptions are the options of [Client.Scan].
type ScanOptions struct {
	ListOptions
	// Read has the read quorums of the values. Its write quorums and its timeout are ignored.
	Read Quorum
	// IncludeSketch sets [TypedValue.Sketch] in a bucket of HyperLogLog sketches.
	IncludeSketch bool
}

// Scan is like [Client.Objects], but reads all objects in one stream, as [Client.Keys] does. That costs the
// nodes less, but a node runs only a few long streams at a time, so use Scan for jobs that read a whole bucket.
//
// At a node of 0.14.0, whose lists skip the values that only hints have, the error matches [errors.ErrUnsupported].
func (c *Client) Scan(ctx context.Context, bucket Bucket, opts ScanOptions) iter.Seq2[Hit, error] {
	opts.Sorted = true
	query := opts.Read.forRead().queryParams()
	query.Set("values", "true")
	query.Set("partial", strconv.FormatBool(opts.Partial)) // Even "false" reveals the PreviousRelease.
	setResolve(query, opts.Resolve)
	if opts.IncludeSketch {
		query.Set("include_sketch", "true")
	}

	path, err := bucket.urlPath()
	return streamList(ctx, err, listStream[Hit]{
		c: c, path: path + "/keys", noun: "keys", opts: opts.ListOptions, query: query,
		nameOf: func(hit Hit) string { return hit.Key.Key },
		checkNode: func(resp *response) error {
			if resp.ignoresPartial() {
				return fmt.Errorf("client: %s runs 0.14.0, which cannot scan a bucket: %w", resp.endpoint, errors.ErrUnsupported)
			}
			return nil
		},
		decode: func(resp *response, chunk *listChunk) ([]Hit, error) {
			if !chunk.Objects.isSet {
				return nil, nil
			}
			return appendObjects(make([]Hit, 0, len(chunk.Objects.items)), chunk.Objects.items, resp, bucket, opts.Resolve)
		},
	})
}
