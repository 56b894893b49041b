package indexes

import (
	"cmp"
	"context"
	"errors"

	"cartwheel/httpapi/internal/buckets"
	"cartwheel/httpapi/internal/render"
	"cartwheel/internal/data/scan"
)

// errEndOfRange stops a list at the first key above the range.
var errEndOfRange = errors.New("the list has left the range")

// queryKeys runs a query of $key or $bucket as a sorted list.
func (g *Group) queryKeys(ctx context.Context, q *request, out *response, memory *pageMemory) error {
	if g.cfg.Lister == nil {
		return scan.ErrNoRing
	}

	list := listOf(q)
	list.Reserve = memory.reserve

	var err error
	if out.renderer == nil {
		err = g.cfg.Lister.List(ctx, list, func(keys []string) error {
			keys, end := selectKeys(ctx, out, keys, func(key string) string { return key })
			return cmp.Or(addKeys(out, keys), end)
		})
	} else {
		err = g.cfg.Lister.Rows(ctx, list, func(rows []scan.Row) error {
			rows, end := selectKeys(ctx, out, rows, func(row scan.Row) string { return row.Key })
			return cmp.Or(g.addRows(ctx, out, list, rows), end)
		})
	}

	if errors.Is(err, errEndOfRange) {
		return nil
	}
	return err
}

// listOf returns the list that contains the keys of a query.
func listOf(q *request) scan.Query {
	list := scan.Query{Type: q.Type, Bucket: q.Bucket, Sorted: true, SmallPages: true, Zone: q.Zone, Gaps: q.Gaps}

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
	case q.Regex == nil:
		list.Limit = q.Limit
	}
	return list
}

// selectKeys returns the rows of a batch that the query selects and that fit on its page. Its error
// ends the query after those rows.
func selectKeys[Row any](ctx context.Context, out *response, rows []Row, keyOf func(Row) string) (selected []Row, end error) {
	q := out.request
	high := q.High.String()
	selected = rows[:0]

	for _, row := range rows {
		key := keyOf(row)
		isPageFull := q.Limit > 0 && out.hits+len(selected) == q.Limit
		if isPageFull || q.Field == fieldKey && key > high {
			return selected, errEndOfRange
		}

		isMatch, err := q.Regex.Match(key)
		if isMatch {
			err = buckets.CheckNames(q.escaped, key)
		}
		if err = cmp.Or(err, ctx.Err()); err != nil { // The matches of a whole batch can take minutes.
			return nil, err
		}

		if isMatch {
			selected = append(selected, row)
		}
	}
	return selected, nil
}

// addKeys adds a batch of keys to the response. It returns an error if the query must stop.
func addKeys(out *response, keys []string) error {
	for _, key := range keys {
		out.addKey("", key)
		if err := out.advance(key); err != nil {
			return err
		}
	}
	return out.endBatch()
}

// addRows is like addKeys for a query with values.
func (g *Group) addRows(ctx context.Context, out *response, list scan.Query, rows []scan.Row) error {
	err := out.renderer.RenderRows(ctx, g.cfg.Lister, list, rows, func(key string, result *render.Result) error {
		out.addObject("", result)
		return out.advance(key)
	})
	if err != nil {
		return err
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
