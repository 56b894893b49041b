package buckets

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"

	"cartwheel/internal/data/scan"
	"cartwheel/internal/server/auth"
	"cartwheel/internal/server/web"
)

// listNames passes the keys or buckets that q selects to visit, in batches.
//
// A list of buckets succeeds even if the owners of a bucket with a smaller n_val than its type are
// down. Such a bucket is then listed although it may be empty. Omitting it could make the list
// incomplete, and failing would make every list depend on every member.
func (g *Group) listNames(ctx context.Context, q scan.Query, visit func([]string) error) error {
	if q.Bucket != "" {
		return g.cfg.Lister.List(ctx, q, visit)
	}
	// Start with the smallest n_val, whose owners have the keys of all buckets. If they are not
	// available, try the next larger n_val. Its additional owners lack the buckets with a smaller
	// n_val, but the properties name all those buckets.
	var err error
	for replicas := 0; ; {
		// Reload the properties for each attempt, because the previous attempt may have fetched
		// newer ones.
		set := g.cfg.Properties.Set()
		narrow := set.Narrow(q.Type)
		next := set.Bucket(q.Type, "")
		if next.Replicas() <= replicas {
			return err
		}
		for name := range narrow {
			if b := set.Bucket(q.Type, name); replicas < b.Replicas() && b.Replicas() < next.Replicas() {
				next = b
			}
		}
		q.N, replicas = next.NVal, next.Replicas()
		m := bucketMerger{q: q, visit: visit}
		if replicas < set.Bucket(q.Type, "").Replicas() { // Only the last attempt may have gaps.
			m.q.Gaps = nil
		}
		for name := range narrow {
			if set.Bucket(q.Type, name).Replicas() < replicas && strings.HasPrefix(name, q.Prefix) && name >= q.Start {
				m.assumed = append(m.assumed, name)
			}
		}
		slices.SortFunc(m.assumed, m.compare)
		err = m.listMerged(ctx, g.cfg.Lister)
		if _, incomplete := errors.AsType[*scan.IncompleteError](err); !incomplete || m.visited {
			return err
		}
	}
}

// visibleCount returns the number of names that visibleNames would list.
func (g *Group) visibleCount(c *web.Context, ctx context.Context, q scan.Query) (n int64, err error) {
	if q.Bucket != "" {
		return g.cfg.Lister.Count(ctx, q)
	}
	err = g.visibleNames(c, ctx, q, func(names []string) error { n += int64(len(names)); return nil })
	return n, err
}

// bucketMerger merges the lister's buckets with assumed buckets, whose n_val is too small for the
// lister to find them reliably.
type bucketMerger struct {
	q       scan.Query
	visit   func([]string) error
	assumed []string // the assumed buckets that are still to be visited, in list order
	visited bool
}

// listMerged runs the lister, and visits its names merged with m.assumed, in order and without
// duplicates. m.assumed holds the buckets that are assumed to exist, because their n_val is too
// small for the lister to find them reliably.
func (m *bucketMerger) listMerged(ctx context.Context, l scan.Lister) error {
	if len(m.assumed) == 0 {
		return l.List(ctx, m.q, m.visitBatch)
	}
	known := m.assumed
	listed, last := 0, ""
	err := l.List(ctx, m.q, func(names []string) error {
		var batch []string
		for _, name := range names {
			batch = append(batch, m.popBefore(name)...)
			if _, found := slices.BinarySearchFunc(known, name, m.compare); !found {
				batch = append(batch, name)
			}
		}
		listed, last = listed+len(names), names[len(names)-1]
		return m.visitBatch(batch)
	})
	switch {
	case err != nil:
		return err
	case m.q.Limit > 0 && listed >= m.q.Limit: // The page is full, so later assumed buckets belong to a later page.
		return m.visitBatch(m.popBefore(last + "\x00"))
	}
	return m.visitBatch(m.assumed)
}

// compare orders names as the lister does: lexically in a sorted list, and otherwise by length
// first.
func (m *bucketMerger) compare(a, b string) int {
	if m.q.Sorted {
		return strings.Compare(a, b)
	}
	return cmp.Or(cmp.Compare(len(a), len(b)), strings.Compare(a, b))
}

// popBefore removes the bucket names that sort before name from m.assumed, and returns them.
func (m *bucketMerger) popBefore(name string) []string {
	n, _ := slices.BinarySearchFunc(m.assumed, name, m.compare)
	taken := m.assumed[:n]
	m.assumed = m.assumed[n:]
	return taken
}

// visitBatch passes names to the visitor unless they are empty, and records that output has
// started.
func (m *bucketMerger) visitBatch(names []string) error {
	if len(names) == 0 {
		return nil
	}
	m.visited = true
	return m.visit(names)
}

// visibleNames is like listNames, but omits the buckets that the caller may not read. Limits,
// counts and continuations apply to the filtered names, so they reveal nothing about hidden
// buckets.
func (g *Group) visibleNames(c *web.Context, ctx context.Context, q scan.Query, visit func([]string) error) error {
	t := c.RestrictedToken()
	if t == nil || q.Bucket != "" {
		return g.listNames(ctx, q, visit)
	}
	// Hidden names use up the limit, so list ever larger pages until the visitor stops the list.
	for ; ; q.Limit *= 4 {
		listed := 0
		err := g.listNames(ctx, q, func(names []string) error {
			listed, q.Start = listed+len(names), names[len(names)-1]+"\x00"
			visible := slices.DeleteFunc(slices.Clone(names), func(name string) bool { return !t.Allows(auth.Read, q.Type, name) })
			if len(visible) == 0 {
				return nil
			}
			return visit(visible)
		})
		if err != nil || q.Limit == 0 || listed < q.Limit {
			return err
		}
	}
}
