package fakecluster

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"

	"cartwheel/internal/data/scan"
	"cartwheel/ring"
	"cartwheel/vclock"
)

// List lists the cluster's names in small batches. Unless the query is sorted, their order is
// random.
func (c *Cluster) List(ctx context.Context, q scan.Query, visit func([]string) error) error {
	if c.OnList != nil {
		return c.OnList(ctx, q, visit)
	}
	names := c.Names(q)
	if q.Limit > 0 {
		names = names[:min(q.Limit, len(names))]
	}
	for len(names) > 0 {
		n := min(1+len(names)%3, len(names))
		if err := visit(names[:n]); err != nil {
			return err
		}
		names = names[n:]
	}
	return ctx.Err()
}

func (c *Cluster) Count(ctx context.Context, q scan.Query) (int64, error) {
	if c.OnList != nil {
		return 0, c.OnList(ctx, q, nil)
	}
	return int64(len(c.Names(q))), ctx.Err()
}

// Rows is like a sorted List. Its rows have no objects, so the caller must read each key.
func (c *Cluster) Rows(ctx context.Context, q scan.Query, visit func([]scan.Row) error) error {
	q.Sorted = true
	return c.List(ctx, q, func(names []string) error {
		rows := make([]scan.Row, len(names))
		for i, name := range names {
			rows[i].Key = name
		}
		return visit(rows)
	})
}

// Load is never needed, because the rows have no versions that a read could miss.
func (c *Cluster) Load(context.Context, scan.Query, string) (vclock.Object, error) {
	return vclock.Object{}, errors.ErrUnsupported
}

// Names returns the keys or buckets that match the query, without its limit. The length of a key stands for its partition.
func (c *Cluster) Names(q scan.Query) []string {
	c.Mu.Lock()
	defer c.Mu.Unlock()
	found := map[string]bool{}
	for name, record := range c.Records {
		k, _ := ring.ParseName(name)
		listed := k.Key
		if q.Bucket == "" {
			listed = k.Bucket
		}
		if shown := record.Object.Shown(); len(shown) > 0 && !shown[0].Deleted && k.Type == q.Type &&
			(q.Bucket == "" || k.Bucket == q.Bucket) && strings.HasPrefix(listed, q.Prefix) && listed >= q.Start && q.Part.Has(len(k.Key)) {
			found[listed] = true
		}
	}
	names := slices.Collect(maps.Keys(found))
	if q.Sorted {
		slices.Sort(names)
	}
	return names
}

// StoreKeys stores a value under each of the keys in bucket b.
func (c *Cluster) StoreKeys(keys ...string) {
	for _, k := range keys {
		c.StoreDirectly(ring.Key{Type: "default", Bucket: "b", Key: k}, vclock.Write{Value: []byte("v"), ContentType: "text/plain"})
	}
}
