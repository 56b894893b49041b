package buckets

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"strings"

	"cartwheel/internal/data/listing"
	"cartwheel/internal/server/auth"
	"cartwheel/internal/server/web"
)

// names lists as the lister does. Buckets are listed although members are away that could have keys of some:
// a bucket with a smaller n_val than its type's, whose keys cannot all be looked for now, is listed as one that
// may have keys. To leave it out would be a short list, and to fail would make every list depend on every
// member, for a bucket that is most likely not there or in the list anyway.
func (g *Group) names(ctx context.Context, q listing.Query, visit func([]string) error) error {
	if q.Bucket != "" {
		q.N = g.cfg.Properties.Set().Bucket(q.Type, q.Bucket).NVal
		return g.cfg.Lister.List(ctx, q, visit)
	}
	// Every owner at the smallest n_val has all keys of its partitions; with a larger one more members can be
	// asked, who lack the buckets below it. Other buckets than these are not known by name.
	var err error
	for tried := 0; ; tried = q.N {
		set := g.cfg.Properties.Set() // anew for each try: the one before may have fetched n_vals
		narrow := set.Narrow(q.Type)
		levels := append(slices.Sorted(maps.Values(narrow)), set.Bucket(q.Type, "").NVal)
		next := slices.IndexFunc(levels, func(n int) bool { return n > tried })
		if next < 0 {
			return err
		}
		q.N = levels[next]
		m := merged{q: q, visit: visit}
		for name, n := range narrow {
			if n < q.N && strings.HasPrefix(name, q.Prefix) && name >= q.Start {
				m.unseen = append(m.unseen, name)
			}
		}
		slices.SortFunc(m.unseen, m.compare)
		err = m.list(ctx, g.cfg.Lister)
		if _, incomplete := errors.AsType[*listing.IncompleteError](err); !incomplete || m.visited {
			return err
		}
	}
}

// count returns how many keys a bucket has.
func (g *Group) count(ctx context.Context, q listing.Query) (int64, error) {
	q.N = g.cfg.Properties.Set().Bucket(q.Type, q.Bucket).NVal
	return g.cfg.Lister.Count(ctx, q)
}

// visibleCount returns how many names the caller would get.
func (g *Group) visibleCount(c *web.Context, ctx context.Context, q listing.Query) (n int64, err error) {
	if q.Bucket != "" {
		return g.count(ctx, q)
	}
	err = g.visibleNames(c, ctx, q, func(names []string) error { n += int64(len(names)); return nil })
	return n, err
}

// merged is a list with buckets in it that may not have been seen.
type merged struct {
	q       listing.Query
	visit   func([]string) error
	unseen  []string // in the order of the list; those that are not visited yet
	visited bool
}

func (m *merged) list(ctx context.Context, l listing.Lister) error {
	if len(m.unseen) == 0 {
		return l.List(ctx, m.q, m.give)
	}
	known := m.unseen
	listed, last := 0, ""
	err := l.List(ctx, m.q, func(names []string) error {
		var batch []string
		for _, name := range names {
			batch = append(batch, m.before(name)...)
			if _, found := slices.BinarySearchFunc(known, name, m.compare); !found {
				batch = append(batch, name)
			}
		}
		listed, last = listed+len(names), names[len(names)-1]
		return m.give(batch)
	})
	switch {
	case err != nil:
		return err
	case m.q.Limit > 0 && listed >= m.q.Limit: // there may be others after it
		return m.give(m.before(last + "\x00"))
	}
	return m.give(m.unseen)
}

// compare is the order of the list: by name, or else by the length of the name first.
func (m *merged) compare(a, b string) int {
	if m.q.Sorted {
		return strings.Compare(a, b)
	}
	return cmp.Or(cmp.Compare(len(a), len(b)), strings.Compare(a, b))
}

// before takes the unseen buckets below a name.
func (m *merged) before(name string) []string {
	n, _ := slices.BinarySearchFunc(m.unseen, name, m.compare)
	taken := m.unseen[:n]
	m.unseen = m.unseen[n:]
	return taken
}

func (m *merged) give(names []string) error {
	if len(names) == 0 {
		return nil
	}
	m.visited = true
	return m.visit(names)
}

// visibleNames lists what the caller may see. Limits, counts and continuations come after it, so they tell of nothing else.
func (g *Group) visibleNames(c *web.Context, ctx context.Context, q listing.Query, visit func([]string) error) error {
	t := c.RestrictedToken()
	if t == nil || q.Bucket != "" {
		return g.names(ctx, q, visit)
	}
	q.Limit = 0 // hidden names would use it up; the visitor ends the list
	return g.names(ctx, q, func(names []string) error {
		var visible []string
		for _, name := range names {
			if t.Allows(auth.Read, q.Type, name) {
				visible = append(visible, name)
			}
		}
		if len(visible) == 0 {
			return nil
		}
		return visit(visible)
	})
}
