package indexes

import (
	"cmp"
	"context"
	"errors"

	"cartwheel/httpapi/internal/buckets"
	"cartwheel/httpapi/internal/render"
	"cartwheel/internal/data/scan"
)

const (
	// A query of $key or $bucket lists at most smallListKeys keys at a time, unless it has reserved largeListBytes, which
	// is the most that the pages of a sorted list take.
	smallListKeys  = 1000
	largeListBytes = 8 << 20
)

// errEndOfRange stops a list at the first key above the range.
var errEndOfRange = errors.New("the list has left the range")

// queryKeys runs a query of $key or $bucket as a series of sorted lists.
func (g *Group) queryKeys(ctx context.Context, q *request, out *response, memory *pageMemory) error {
	if g.cfg.Lister == nil {
		return scan.ErrNoRing
	}
	list := scan.Query{Type: q.Type, Bucket: q.Bucket, Sorted: true, Limit: smallListKeys, SmallPages: true, Zone: q.Zone}
	list.MayMissWrites = &out.warning.IsDue
	if q.Gaps != nil {
		list.Gaps = &q.Gaps
	}
	low, high := q.Low.String(), q.High.String()
	if q.Field == fieldKey {
		list.Prefix, list.Start = commonPrefix(low, high), low
	}
	if q.After != "" {
		list.Start = max(list.Start, q.After+"\x00")
	}
	switch {
	case q.Field == fieldKey && low == high:
		list.Limit = 1
	case q.Limit > 0 && q.Regex == nil:
		list.Limit = min(list.Limit, q.Limit)
	}
	var selected []string
	for q.Field == fieldBucket || list.Start <= high {
		listed, last := 0, ""
		list.N = g.cfg.Properties.Set().Bucket(q.Type, q.Bucket).NVal
		err := g.cfg.Lister.List(ctx, list, func(keys []string) error {
			listed, last, selected = listed+len(keys), keys[len(keys)-1], selected[:0]
			for _, key := range keys {
				if q.Field != fieldBucket && key > high {
					break
				}
				isMatch, err := q.Regex.Match(key)
				if err = cmp.Or(err, ctx.Err()); err != nil { // The matches of a whole batch can take minutes.
					return err
				}
				if isMatch {
					selected = append(selected, key)
				}
			}
			if err := addKeys(ctx, out, selected); err != nil || q.Field == fieldBucket || last < high {
				return err
			}
			return errEndOfRange
		})
		if errors.Is(err, errEndOfRange) {
			return nil
		}
		if err != nil || list.Limit == 0 || listed < list.Limit {
			return err
		}
		if list.Start = last + "\x00"; memory.reserve(largeListBytes) {
			list.Limit = 0
			list.SmallPages = false
		}
	}
	return nil
}

// addKeys adds a batch of keys to the response, and reads their objects if the query asks for values. It returns an error
// if the query must stop.
func addKeys(ctx context.Context, out *response, keys []string) error {
	if limit := out.request.Limit; limit > 0 {
		keys = keys[:min(len(keys), limit-out.hits)]
	}
	if err := buckets.CheckNames(out.request.escaped, keys...); err != nil {
		return err
	}
	if out.renderer != nil {
		if err := out.renderer.ReadEach(ctx, keys, func(key string, result *render.Result) error {
			out.addObject("", result)
			return out.advance(key)
		}); err != nil {
			return err
		}
		return out.endBatch()
	}
	for _, key := range keys {
		out.addKey("", key)
		if err := out.advance(key); err != nil {
			return err
		}
	}
	return out.endBatch()
}

// commonPrefix returns the longest prefix of both strings, which every string between them has too.
func commonPrefix(a, b string) string {
	n := 0
	for n < min(len(a), len(b)) && a[n] == b[n] {
		n++
	}
	return a[:n]
}
