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
	for _, c := range []struct {
		keys int
		took time.Duration
		want int
	}{
		{16, time.Millisecond, 32},
		{1024, time.Millisecond, 1024},
		{256, 400 * time.Millisecond, 256},
		{256, time.Second, 128},
		{16, time.Minute, 16},
	} {
		if got := nextPageKeys(c.keys, c.took); got != c.want {
			t.Errorf("after %d keys in %v, a page has %d keys, want %d", c.keys, c.took, got, c.want)
		}
	}
}
