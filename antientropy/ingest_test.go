package antientropy

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"cartwheel/internal/cluster"
	"cartwheel/ring"
	"cartwheel/vclock"
)

// ingestingStore ingests all items except every tenth, which it leaves to merges.
type ingestingStore struct {
	*fakeStore
	t     *testing.T
	err   error
	sizes []int // the number of items in each call

	cannotIngest bool
}

func (s *ingestingStore) CanIngest() bool { return !s.cannotIngest }

func (s *ingestingStore) Ingest(_ context.Context, items []cluster.Item) (rest []cluster.Item, _ error) {
	s.sizes = append(s.sizes, len(items))
	if !slices.IsSortedFunc(items, func(a, b cluster.Item) int { return strings.Compare(a.Name, b.Name) }) {
		s.t.Error("the items are not sorted")
	}
	if s.err != nil {
		return nil, s.err
	}

	for i, it := range items {
		if i%10 == 0 {
			rest = append(rest, it)
		} else {
			s.Merge(it.Partition, it.Name, it.Object, func(error) {})
		}
	}
	return rest, nil
}

// movedThrottle counts the objects that are charged as transfers.
type movedThrottle struct {
	testThrottle
	moved int
}

func (m *movedThrottle) Move(ctx context.Context, n int) error {
	m.moved += n
	return ctx.Err()
}

// hookedThrottle lets a test decide the result of each wait for a transfer.
type hookedThrottle struct {
	testThrottle
	onMove func(objects int) error
}

func (h *hookedThrottle) Move(_ context.Context, n int) error { return h.onMove(n) }

// copyPair is two owners of one partition. full has copiedKeys keys, which make several pages.
type copyPair struct {
	*fakeCluster
	lacking, full *fakeNode
	store         *ingestingStore // the store of lacking
}

const copiedKeys = 2000

// withCopyPair runs a test in which the lacking node has the given share of the keys.
func withCopyPair(t *testing.T, percent int, test func(t *testing.T, p copyPair)) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 2, 1)
		p := copyPair{fakeCluster: c, lacking: c.nodes[1], full: c.nodes[0]}
		for i := range copiedKeys {
			p.full.store.put(nameOf("b", i), strings.Repeat("v", 1000))
			if i%100 < percent {
				p.full.copyKeyTo(p.lacking, nameOf("b", i))
			}
		}

		p.full.restartWithoutHistory()
		p.lacking.restartWithoutHistory()
		c.buildTrees()

		p.store = &ingestingStore{fakeStore: p.lacking.store, t: t}
		p.lacking.manager().cfg.Store = p.store
		test(t, p)
	})
}

func TestManyMissingKeysAreIngested(t *testing.T) {
	for percent, wantsIngest := range map[int]bool{0: true, 10: true, 60: true, 95: false} {
		withCopyPair(t, percent, func(t *testing.T, p copyPair) {
			m, throttle := p.lacking.manager(), &movedThrottle{}
			m.cfg.Throttle, m.cfg.IngestBytes = throttle, 600_000

			if got := p.lacking.proveWith(p.full); got != provesEqual || p.countDivergent() != 0 {
				t.Errorf("%d%%: the session proves %+v, and %d keys differ", percent, got, p.countDivergent())
			}

			missing := copiedKeys * (100 - percent) / 100
			if repaired := int(m.Stats().RepairedHere); repaired != missing || throttle.moved != missing {
				t.Errorf("%d%%: %d keys count as repaired and %d as moved, want %d", percent, repaired, throttle.moved, missing)
			}

			// One page may exceed the memory.
			sizes := p.store.sizes
			if (len(sizes) > 0) != wantsIngest || wantsIngest && (sizes[0] < 400 || slices.Max(sizes) > 750) {
				t.Errorf("%d%%: the store ingested groups of %v", percent, sizes)
			}
		})
	}
}

// In a young cluster, the histories name every key, and the clients' writes reach a new owner before its copy.
func TestHistoriesYieldOnlyToTheCopyOfAPartition(t *testing.T) {
	for _, test := range []struct {
		percent                   int
		cannotIngest, wantsIngest bool
	}{{percent: 1, wantsIngest: true}, {percent: 60}, {percent: 1, cannotIngest: true}} {
		percent, wantsIngest := test.percent, test.wantsIngest
		synctest.Test(t, func(t *testing.T) {
			c := newCluster(t, 2, 1)
			lacking, full := c.nodes[1], c.nodes[0]
			c.buildTrees()
			for i := range copiedKeys {
				full.store.put(nameOf("b", i), "v")
				if i%100 < percent {
					full.copyKeyTo(lacking, nameOf("b", i))
				}
			}

			store := &ingestingStore{fakeStore: lacking.store, t: t, cannotIngest: test.cannotIngest}
			lacking.manager().cfg.Store = store

			scans, _ := countReadsOfSession(t, lacking, full)
			hasIngested := slices.Equal(store.sizes, []int{copiedKeys * (100 - percent) / 100})
			if hasIngested != wantsIngest || (scans > 0) != wantsIngest || c.countDivergent() != 0 {
				t.Errorf("%+v: %d scans ingested groups of %v, and %d keys differ", test, scans, store.sizes, c.countDivergent())
			}
		})
	}
}

// meteredStore ingests nothing, and measures the merges that wait at one time.
type meteredStore struct {
	*ingestingStore
	queued, maxQueued atomic.Int64
}

func (s *meteredStore) Ingest(_ context.Context, items []cluster.Item) ([]cluster.Item, error) {
	s.sizes = append(s.sizes, len(items))
	return items, nil
}

func (s *meteredStore) Merge(partition uint16, name string, o vclock.Object, done func(error)) {
	s.maxQueued.Store(max(s.maxQueued.Load(), s.queued.Add(int64(o.Size()))))
	s.fakeStore.Merge(partition, name, o, func(err error) {
		s.queued.Add(-int64(o.Size()))
		done(err)
	})
}

func TestDeclinedObjectsDoNotFillTheStoresQueue(t *testing.T) {
	withCopyPair(t, 0, func(t *testing.T, p copyPair) {
		p.full.store.put(nameOf("large", 0), strings.Repeat("v", maxGatheredObjectBytes))
		store := &meteredStore{ingestingStore: p.store}
		store.mergeDelay = time.Millisecond
		p.lacking.manager().cfg.Store = store

		p.lacking.mustExchange(p.full)
		if queued := store.maxQueued.Load(); queued > maxPageBytes || !slices.Equal(store.sizes, []int{copiedKeys}) {
			t.Errorf("%d bytes were queued at once, and the store was offered groups of %v", queued, store.sizes)
		}
	})
}

func TestFailedIngestProvesNothing(t *testing.T) {
	for name, fail := range map[string]func(copyPair){
		"the ingestion": func(p copyPair) { p.store.err = errors.New("the disk has failed") },
		"a merge":       func(p copyPair) { p.store.refuseKey(nameOf("b", 10)) },
		"each ingestion of a full table": func(p copyPair) {
			p.lacking.manager().cfg.IngestBytes = 1
			p.store.err = errors.New("the disk has failed")
		},
		"each merge": func(p copyPair) {
			p.store.failMerge = func(string) error { return errors.New("the disk has failed") }
		},
		"the throttle": func(p copyPair) {
			p.lacking.manager().cfg.Throttle = &hookedThrottle{onMove: func(int) error { return context.DeadlineExceeded }}
		},
	} {
		withCopyPair(t, 0, func(t *testing.T, p copyPair) {
			fail(p)
			if got := p.lacking.proveWith(p.full); got != provesNothing {
				t.Errorf("%s has failed, and the session proves %+v", name, got)
			}
		})
	}
}

// onSecondPage runs event before the second page is served. An error fails that request.
func (p copyPair) onSecondPage(event func() error) {
	pages := 0
	p.setCallFailure(func(_, _ string, kind cluster.Kind) error {
		if kind != cluster.KindKeys {
			return nil
		}
		if pages++; pages == 2 {
			return event()
		}
		return nil
	})
}

func TestGatheredObjectsOutlastAFailedCall(t *testing.T) {
	withCopyPair(t, 0, func(t *testing.T, p copyPair) {
		p.onSecondPage(func() error { return errors.New("the link is down") })

		got := p.lacking.proveWith(p.full)
		if stored := len(p.store.digests()); got != provesNothing || stored < 200 {
			t.Errorf("the session proves %+v, and has stored %d keys", got, stored)
		}
	})
}

func TestPullIsNotInterruptedByTheSourcesOwnRepair(t *testing.T) {
	withCopyPair(t, 0, func(t *testing.T, p copyPair) {
		p.onSecondPage(func() error {
			p.full.manager().trees.localPartition(0).claimRepair("a third member")
			return nil
		})

		if got := p.lacking.proveWith(p.full); got != provesEqual {
			t.Errorf("the session proves %+v", got)
		}
	})
}

// A wiped node is no new owner, so only its own session tells it to refuse pushes.
func TestPartitionIsNotPushedWhileItsPullIsPlanned(t *testing.T) {
	withCopyPair(t, 0, func(t *testing.T, p copyPair) {
		id := treeID{0, 3}
		push := encodeKeys(p.ring.Version(), keysRequest{id: id, leaves: allLeaves()})
		pull := encodeKeys(p.ring.Version(), keysRequest{id: id, leaves: allLeaves(), withObjects: true})

		done := make(chan error)
		go func() { done <- p.lacking.manager().Exchange(t.Context(), p.full.uuid) }()
		synctest.Wait() // The session pauses after its first comparison.

		p.lacking.wantOutcome("a push during the session", p.full, cluster.KindKeys, push, outcomeClaimed)
		p.lacking.wantOutcome("a pull during the session", p.full, cluster.KindKeys, pull, outcomeOK)

		if err := <-done; err != nil {
			t.Fatal(err)
		}
		p.lacking.wantOutcome("a push afterwards", p.full, cluster.KindKeys, push, outcomeOK)
	})
}

func TestSessionThatWaitedIsSoonRepeated(t *testing.T) {
	withCopyPair(t, 0, func(t *testing.T, p copyPair) {
		m := p.lacking.manager()
		partition := m.trees.localPartition(0)
		partition.claimRepair("a third member")
		m.recovery.setLost(0)
		p.lacking.start()
		defer p.lacking.shutdown()

		for range 20 {
			time.Sleep(10 * time.Second)
			m.stateMu.Lock()
			wait := time.Until(m.scheduler.peers[p.full.uuid].retryAt)
			m.stateMu.Unlock()
			if wait > 6*time.Second {
				t.Fatalf("the next session starts in %v", wait)
			}
		}

		partition.releaseRepair()
		if !waitFor(10*time.Second, func() bool { return !m.IsRecovering(0) }) {
			t.Error("the partition has not recovered")
		}
	})
}

// A joining node has compared only half of its partitions, and has received some of their keys.
func TestCopyingEstimatesAllPartitions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, 4)
		doc := c.ring.Document()
		doc.Members[2].Status = ring.StatusJoining
		next, err := doc.Begin(ring.Change{})
		if err != nil {
			t.Fatal(err)
		}
		c.setRing(next)
		c.buildTrees()

		m := c.nodes[2].manager()
		compared := func(partition uint16) *comparison {
			return &comparison{treeID: treeID{partition, 3}, local: m.trees.localPartition(partition), peerCount: 1000}
		}
		m.rebalancer.estimateKeysToCopy(c.nodes[0].uuid, []*comparison{compared(0), compared(1)})
		if got := m.Copying(); got.Keys != 4000 || got.Remaining != 0 {
			t.Errorf("before the first key: %+v", got)
		}

		time.Sleep(time.Second)
		m.trees.localPartition(0).gatheredKeys.Add(800)
		if got := m.Copying(); got.Remaining != 0 {
			t.Errorf("after one second: %+v", got)
		}

		time.Sleep(9 * time.Second)
		if got := m.Copying(); got.Keys != 3200 || got.Remaining != 40*time.Second {
			t.Errorf("after 800 keys in 10 s: %+v", got)
		}

		time.Sleep(time.Hour)
		m.RestartEstimate()
		time.Sleep(10 * time.Second)
		m.trees.localPartition(1).gatheredKeys.Add(200)
		if got := m.Copying(); got.Remaining != 150*time.Second {
			t.Errorf("after a pause, and 200 keys in 10 s: %+v", got)
		}

		for partition, keys := range []int64{200, 800, 1000, 1000} {
			m.trees.localPartition(uint16(partition)).gatheredKeys.Add(keys)
		}
		if got := m.Copying(); got.Keys != 0 || got.Remaining != time.Second {
			t.Errorf("after all keys: %+v", got)
		}
	})
}
