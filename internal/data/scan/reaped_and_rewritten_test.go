package scan

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"cartwheel/ring"
	"cartwheel/vclock"
)

// One owner has missed a delete. After that owner's page has been read, the tombstone is reaped and the key is written
// again. The new object knows nothing of the deleted value, so a merge of the two would have both values.
func TestKeyThatIsReapedAndRewrittenDuringAReadHasNoDeletedValue(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, 1, 3)
		c.useStates = true
		key := ring.Key{Bucket: "b", Key: "k"}
		c.put(key, 3, true)
		for _, m := range c.members[1:] {
			m.store.merge(0, record{name: key.Name(), version: 1})
		}

		start := time.Now()
		c.config.ReapEpoch = func(uint16) uint64 { return uint64(min(1, time.Since(start)/time.Second)) }
		isReaped := func() bool { return c.config.ReapEpoch(0) > 0 }
		c.intercept = func(_ context.Context, m int, _ request) error {
			if m > 0 {
				time.Sleep(time.Until(start.Add(time.Second)))
			}
			return nil
		}

		co := c.newCoordinator()
		rewritten := vclock.Record{}.Put(vclock.Write{Time: 2, Value: []byte("new")}, vclock.NewActors(2)).Object
		for _, m := range c.members {
			m.server.cfg.Store = replacingStore{m.server.cfg.Store, isReaped, rewritten}
		}

		page, _, err := co.Records(t.Context(), RecordQuery{Bucket: "b"})
		if err != nil || len(page) != 1 || !page[0].Object.Equal(rewritten) {
			t.Errorf("got %+v and the error %v, want only the new value", page, err)
		}
	})
}

// replacingStore shows one object in place of every record, once isReplaced returns true.
type replacingStore struct {
	Store
	isReplaced func() bool
	object     vclock.Object
}

func (s replacingStore) Walk(hintsFor string, read func(Walker) error) error {
	if !s.isReplaced() {
		return s.Store.Walk(hintsFor, read)
	}
	return s.Store.Walk(hintsFor, func(w Walker) error { return read(replacingWalker{w, s.object}) })
}

type replacingWalker struct {
	Walker
	object vclock.Object
}

func (w replacingWalker) AppendObject(dst []byte) ([]byte, error) { return w.object.Append(dst), nil }
