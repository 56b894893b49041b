package storage

import (
	"fmt"
	"maps"
	"os"
	"runtime/debug"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/dgraph-io/badger/v4"

	"cartwheel/vclock"
)

// lastLevel is the level into which the store ingests.
const lastLevel = 6

// copiedPartition is the partition of the function key.
const copiedPartition = 7

// ingestConfig returns the configuration of a store that ingests even a single record.
func ingestConfig(dir string) Config {
	cfg := smallConfig(dir)
	cfg.Durability = OS
	cfg.MinIngestBytes = 1
	return cfg
}

func copyName(i int) string { return fmt.Sprintf("k%04d", i) }

// numberedCopies returns copies of the keys from first to last, which another node has written.
func numberedCopies(first, last int, value string) (copies []Copy) {
	for i := first; i <= last; i++ {
		copies = append(copies, Copy{Name: copyName(i), Object: writtenBy(99, value)})
	}
	return copies
}

func namesOf(copies []Copy) (names []string) {
	for _, c := range copies {
		names = append(names, c.Name)
	}
	slices.Sort(names)
	return names
}

// mustIngest ingests copies, and checks the names of the copies that the store returns.
func mustIngest(t *testing.T, s *Store, copies []Copy, wantRest ...string) {
	t.Helper()
	rest, err := s.Ingest(t.Context(), copiedPartition, copies)
	if got := namesOf(rest); err != nil || !slices.Equal(got, wantRest) {
		t.Fatalf("Ingest returned %.20q and the error %v, want %.20q", got, err, wantRest)
	}
}

// expectCopies checks that the store has exactly the objects of the copies under their names.
func expectCopies(t *testing.T, s *Store, copies []Copy) {
	t.Helper()
	for _, c := range copies {
		if got := mustGet(t, s, key(c.Name)); !got.Equal(c.Object) {
			t.Fatalf("%.20s has %.20q, want %.20q", c.Name, values(got), values(c.Object))
		}
	}
}

func dropIfPresent(t *testing.T, s *Store, k Key) {
	t.Helper()
	mustDrop(t, s, k, objectDigest(mustGet(t, s, k)), true)
}

// compactEverything moves all entries to the last level. The store must run in a synctest bubble.
func compactEverything(t *testing.T, s *Store) {
	t.Helper()
	before := s.db.Reclaims.Load()
	s.db.ReclaimSpace()
	if s.db.Reclaims.Load() == before {
		t.Fatal("the compactions did not finish: ", s.Fenced())
	}
}

// expectNothingHeld checks that no ingestion has left a snapshot or a table file behind.
func expectNothingHeld(t *testing.T, s *Store) {
	t.Helper()
	synctest.Wait() // The ingestion may have started a flush.

	if n := snapshotsInUse(s); n != 0 {
		t.Errorf("%d snapshots are still in use", n)
	}

	listed := map[uint64]bool{}
	for _, info := range s.hooks.DB.Tables() {
		listed[info.ID] = true
	}
	want := slices.Sorted(maps.Keys(listed))
	if files := tableIDs(t, s.cfg.Dir); !slices.Equal(files, want) {
		t.Errorf("the directory has the tables %v, but the database uses %v", files, want)
	}
}

// A trigger runs a function at the next call of a hook, and only then.
type trigger struct{ next atomic.Pointer[func()] }

func (g *trigger) set(do func()) { g.next.Store(&do) }

func (g *trigger) fire() error {
	if do := g.next.Swap(nil); do != nil {
		(*do)()
	}
	return nil
}

// fireOutsideFlush ignores the syncs of flushes, because an action that waits for a flush would wait for itself.
func (g *trigger) fireOutsideFlush(*os.File) error {
	if strings.Contains(string(debug.Stack()), "badgerEvents.SyncDirectory") {
		return nil
	}
	return g.fire()
}

// tableWriteHook calls a function when a new table has been written, before the table is synced.
type tableWriteHook struct {
	badgerEvents
	written func(*os.File) error
}

func (h tableWriteHook) WriteBackTable(f *os.File, _ int64) error { return h.written(f) }

func onTableWrite(written func(*os.File) error) func(*badger.Options) {
	return func(o *badger.Options) { o.Logger = tableWriteHook{o.Logger.(badgerEvents), written} }
}

type noBoundaries struct{ badgerEvents }

func (noBoundaries) EndsTable(_, _ []byte, _, _ int64) bool { return false }

// withWideTables lets tables span partitions, as those of small partitions and of earlier releases do.
func withWideTables(h hooks) hooks {
	adjust := h.Options
	h.Options = func(o *badger.Options) {
		o.Logger = noBoundaries{o.Logger.(badgerEvents)}
		if adjust != nil {
			adjust(o)
		}
	}
	return h
}

func mergedObject(a, b vclock.Object) vclock.Object {
	merged, _ := vclock.Merge(a, b)
	return merged
}
