package antientropy

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"cartwheel/internal/cluster"
)

// decliningStore leaves all items to merges, as a store does with large values.
type decliningStore struct{ *fakeStore }

func (decliningStore) CanIngest() bool { return true }

func (decliningStore) Ingest(_ context.Context, items []cluster.Item) ([]cluster.Item, error) {
	return items, nil
}

// The first page arrives, and then the link fails for the repair of the other partition.
func TestGatheredObjectsOutlastAnotherPartitionsFailure(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 2, 2)
		full, lacking := c.nodes[0], c.nodes[1]
		for i := range copiedKeys {
			full.store.put(nameOf("b", i), strings.Repeat("v", 1000))
		}
		c.buildTrees()

		cfg := &lacking.manager().cfg
		cfg.Store = decliningStore{lacking.store}

		pages := make(chan int, 3)
		for page := range cap(pages) {
			pages <- page
		}
		cfg.Call = func(ctx context.Context, member string, kind cluster.Kind, payload []byte) ([]byte, error) {
			if kind != cluster.KindKeys {
				return lacking.call(ctx, member, kind, payload)
			}

			switch <-pages {
			case 0:
				time.Sleep(time.Second)
				return nil, errors.New("the link is down")
			case 1:
				time.Sleep(time.Millisecond)
				return lacking.call(ctx, member, kind, payload)
			}
			<-ctx.Done()
			return nil, ctx.Err()
		}

		err := lacking.manager().Exchange(t.Context(), full.uuid)
		if stored := len(lacking.store.digests()); err == nil || stored < 200 {
			t.Errorf("the session has stored %d keys, and returns %v", stored, err)
		}
	})
}

func TestShutdownDoesNotWaitForGatheredObjects(t *testing.T) {
	withCopyPair(t, 0, func(t *testing.T, p copyPair) {
		ctx, shutDown := context.WithCancel(t.Context())
		defer shutDown()
		p.onSecondPage(func() error {
			shutDown()
			return nil
		})

		m := p.lacking.manager()
		err := m.Exchange(ctx, p.full.uuid)
		if !errors.Is(err, context.Canceled) || len(p.store.sizes) > 0 {
			t.Errorf("the store ingested groups of %v, and the session returns %v", p.store.sizes, err)
		}
		if keys := m.trees.localPartition(0).gatheredKeys.Load(); keys != 0 {
			t.Errorf("%d keys still count as gathered", keys)
		}
	})
}

// No further call fails in this case, so only the discarded objects show that the repair is incomplete.
func TestShutdownAfterTheLastPageFailsTheSession(t *testing.T) {
	withCopyPair(t, 0, func(t *testing.T, p copyPair) {
		ctx, shutDown := context.WithCancel(t.Context())
		defer shutDown()

		m := p.lacking.manager()
		m.recovery.setLost(0)
		gathered := 0
		m.cfg.Throttle = &hookedThrottle{onMove: func(objects int) error {
			if gathered += objects; gathered == copiedKeys {
				shutDown()
			}
			return nil
		}}

		if err := m.Exchange(ctx, p.full.uuid); !errors.Is(err, context.Canceled) || !m.IsRecovering(0) {
			t.Errorf("the session returns %v, and the partition is recovering: %t", err, m.IsRecovering(0))
		}
	})
}
