package buckets

import (
	"context"
	"errors"
	"testing"
	"time"

	"cartwheel/internal/data/keyops"
	"cartwheel/internal/data/props"
	"cartwheel/internal/data/scan"
	"cartwheel/internal/server/web"
	"cartwheel/quorum"
	"cartwheel/ring"
)

// fixedProperties never changes its set.
type fixedProperties struct {
	Properties
	set *props.Set
}

func (p fixedProperties) Set() *props.Set { return p.set }

// interruptedLister lists one key, and then returns err.
type interruptedLister struct {
	scan.Lister
	err error
}

func (l interruptedLister) Rows(_ context.Context, _ scan.Query, visit func([]scan.Row) error) error {
	return errors.Join(l.err, visit([]scan.Row{{Key: "k"}}))
}

// Otherwise the drop would report success for keys that it has never seen.
func TestDropStopsIfItsListOrItsThrottleFails(t *testing.T) {
	errFailed := errors.New("too few owners")
	table, err := props.NewTable(props.Config{Node: "n1", Defaults: props.Defaults{N: 3}, Save: func([]byte) error { return nil }}, nil)
	if err != nil {
		t.Fatal(err)
	}

	for name, c := range map[string]struct{ listErr, waitErr error }{
		"the list":     {listErr: errFailed},
		"the throttle": {waitErr: errFailed},
	} {
		background := &Background{Coordinator: emptyStore{}, Wait: func(context.Context, int) error { return c.waitErr }}
		group := New(Config{Properties: fixedProperties{set: table.Set()}, Lister: interruptedLister{err: c.listErr}, Background: background})
		group.RegisterRoutes(web.NewRouter(web.Config{}))
		d := &drop{group: group, bucket: ring.Key{Bucket: "b"}}

		if cause := d.deleteAll(t.Context()); !errors.Is(cause, errFailed) {
			t.Errorf("%s has failed, and the drop stops with %v", name, cause)
		}
	}
}

// emptyStore is a coordinator whose reads find nothing.
type emptyStore struct{ keyops.Coordinator }

func (emptyStore) Get(context.Context, quorum.GetRequest) (quorum.GetResult, error) {
	return quorum.GetResult{}, nil
}

func TestDropPagesFollowThePace(t *testing.T) {
	const ms = time.Millisecond

	for name, c := range map[string]struct {
		size pageSize
		took time.Duration
		want pageSize
	}{
		"the first page":             {pageSize{16, 0}, ms, pageSize{32, ms}},
		"the largest page":           {pageSize{1024, ms}, 2 * ms, pageSize{1024, ms}},
		"the right pace":             {pageSize{256, ms}, 400 * ms, pageSize{256, ms}},
		"a slow page":                {pageSize{256, ms}, time.Second, pageSize{128, ms}},
		"a slow, small page":         {pageSize{21, ms}, time.Minute, pageSize{16, ms}},
		"the links have become slow": {pageSize{16, ms}, time.Second, pageSize{32, time.Second}},
		"the links are still slow":   {pageSize{256, time.Second}, 1100 * ms, pageSize{512, time.Second}},
		"the links are quick again":  {pageSize{256, time.Second}, 10 * ms, pageSize{512, 10 * ms}},
	} {
		if got := c.size.next(c.took); got != c.want {
			t.Errorf("%s: got %+v, want %+v", name, got, c.want)
		}
	}
}
