package buckets

import (
	"context"
	"errors"
	"testing"

	"cartwheel/internal/data/props"
	"cartwheel/internal/data/scan"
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

func (l interruptedLister) List(_ context.Context, _ scan.Query, visit func([]string) error) error {
	return errors.Join(l.err, visit([]string{"k"}))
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
		background := &Background{Wait: func(context.Context, int) error { return c.waitErr }}
		group := New(Config{Properties: fixedProperties{set: table.Set()}, Lister: interruptedLister{err: c.listErr}, Background: background})
		d := &drop{group: group, bucket: ring.Key{Bucket: "b"}}

		var cause error
		d.forEachKey(t.Context(), func(err error) { cause = err }, func(context.Context, string, *quorum.GetResult) error { return nil })
		if !errors.Is(cause, errFailed) {
			t.Errorf("%s has failed, and the drop stops with %v", name, cause)
		}
	}
}
