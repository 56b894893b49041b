package storage

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"

	"github.com/dgraph-io/badger/v4"

	"cartwheel/internal/base/fsync"
	"cartwheel/internal/testkit/longtest"
	"cartwheel/vclock"
)

const modelKeys = 24

// ingestModel compares a store with a map into which every copy is simply merged.
type ingestModel struct {
	t      *testing.T
	s      *Store
	random *rand.Rand
	peer   *vclock.Actors

	reserved, written trigger // the points within an ingestion at which the model acts

	mu       sync.Mutex
	objects  map[Key]vclock.Object
	observed map[Key]uint64 // the digests according to the observer
}

func TestIngestingEqualsMerging(t *testing.T) {
	seed := longtest.Seed(t)
	for i, history := range longtest.SampleOf([]string{"dropped partition"}, "empty", "other partitions", "wide tables") {
		t.Run(history, func(t *testing.T) {
			ingestTest(t, func(t *testing.T) {
				playIngestions(t, history, rand.New(rand.NewPCG(seed, uint64(i))))
			})
		})
	}
}

func playIngestions(t *testing.T, history string, random *rand.Rand) {
	m := &ingestModel{
		t: t, random: random, peer: vclock.NewActors(99),
		objects: map[Key]vclock.Object{}, observed: map[Key]uint64{},
	}
	defer fsync.Observe(m.written.fireOutsideFlush)()

	cfg := ingestConfig(t.TempDir())
	observerOf(&cfg).Committed = m.observe
	observerOf(&cfg).StoreCorrupt = func(string) { t.Error("the store reports a loss") }

	h := defaultHooks()
	h.Read = m.reserved.fire
	h.hasColdReads = random.IntN(2) == 0
	h.Options = func(o *badger.Options) { o.BaseLevelSize = 4 << 10 } // The data then fills two levels.
	if history == "wide tables" {
		h = withWideTables(h)
	}
	m.s = maintainDerived(t, mustOpenHooked(t, cfg, h))
	m.prepare(history)

	// No write interferes with this copy, so the store must ingest it.
	first := Copy{Name: "first", Object: m.newObject()}
	mustIngest(t, m.s, []Copy{first})
	m.acknowledge(key(first.Name), first.Object, nil)

	for range longtest.Sample(8, 20) {
		m.act()
		m.copyPartition()
		m.check()

		if random.IntN(8) == 0 {
			cfg.Dir = copyDir(t, cfg.Dir)
			mustClose(t, m.s)
			m.s = maintainDerived(t, mustOpenHooked(t, cfg, h))
			m.check()
		}
	}

	m.act()
	compactEverything(t, m.s)
	m.check()
	m.s = maintainDerived(t, restart(t, m.s, cfg))
	m.check()
}

func (m *ingestModel) prepare(history string) {
	if history == "empty" {
		return
	}

	for i := range modelKeys {
		m.merge(Key{Partition: copiedPartition - 1, Name: fmt.Sprint("before", i)}, m.newObject())
		m.merge(Key{Partition: copiedPartition + 1, Name: fmt.Sprint("after", i)}, m.newObject())
		if history != "other partitions" {
			m.merge(key(copyName(i)), m.newObject())
		}
	}
	compactEverything(m.t, m.s)

	for i := range modelKeys {
		m.drop(key(copyName(i)))
	}
	m.s.db.FlushMemTable()
}

func (m *ingestModel) randomKey() Key { return key(copyName(m.random.IntN(modelKeys))) }

func (m *ingestModel) newWrite() vclock.Write {
	return blindWrite(fmt.Sprint(m.random.Uint32(), " ", repeated(100, "v"), " "))
}

func (m *ingestModel) newObject() vclock.Object {
	return vclock.Record{}.Put(m.newWrite(), m.peer).Object
}

func (m *ingestModel) observe(c Change, before, after vclock.Object) {
	m.mu.Lock()
	defer m.mu.Unlock()

	if c.Old != m.observed[c.Key] || c.Old != objectDigest(before) || c.New != objectDigest(after) {
		m.t.Errorf("the change %+v follows the digest %d", c, m.observed[c.Key])
	}
	m.observed[c.Key] = c.New
	if c.New == 0 {
		delete(m.observed, c.Key)
	}
}

// acknowledge adds an object to the model, once the store has returned err for it.
func (m *ingestModel) acknowledge(k Key, o vclock.Object, err error) {
	m.mu.Lock()
	defer m.mu.Unlock()

	if err != nil {
		m.t.Error(err)
	}
	m.objects[k] = mergedObject(m.objects[k], o)
}

func (m *ingestModel) merge(k Key, o vclock.Object) { m.acknowledge(k, o, merge(m.s, k, o)) }

func (m *ingestModel) put(k Key, w vclock.Write) {
	o, err := put(m.s, k, w)
	m.acknowledge(k, o, err)
}

func (m *ingestModel) drop(k Key) {
	mustDrop(m.t, m.s, k, objectDigest(m.objects[k]), true)
	delete(m.objects, k)
}

// act makes some random changes, and waits for each of them.
func (m *ingestModel) act() {
	for range m.random.IntN(12) {
		switch k := m.randomKey(); m.random.IntN(10) {
		case 0:
			m.put(k, m.newWrite())
		case 1:
			m.merge(k, m.newObject())
		case 2, 3:
			m.put(k, m.newWrite())
			m.drop(k)
		case 4:
			m.s.db.FlushMemTable()
		case 5:
			m.s.db.FlushMemTable()
			m.s.db.RunCompaction(m.t.Context(), 0, 0) // An ingestion may have reserved the range.
		case 6:
			m.s.db.RunCompaction(m.t.Context(), lastLevel-1, 0)
		default:
			for range 5 {
				m.drop(m.randomKey())
			}
		}
	}
}

// copyPartition ingests copies of random keys while those keys change, and then merges the rest.
func (m *ingestModel) copyPartition() {
	var copies []Copy
	for i := m.random.IntN(modelKeys); i < modelKeys; i += 1 + m.random.IntN(2) {
		copies = append(copies, Copy{Name: copyName(i), Object: m.newObject()})
	}

	var racing sync.WaitGroup
	m.reserved.set(func() {
		m.act()
		m.written.set(func() {
			m.act()
			m.race(&racing)
		})
	})
	rest, err := m.s.Ingest(m.t.Context(), copiedPartition, copies)
	m.reserved.set(func() {})
	m.written.set(func() {})
	racing.Wait()

	for _, c := range copies {
		if !slices.Contains(namesOf(rest), c.Name) {
			m.acknowledge(key(c.Name), c.Object, err)
		}
	}

	// A returned copy must stay invisible, also if it is in a table.
	m.act()
	m.check()
	for _, c := range rest {
		m.merge(key(c.Name), c.Object)
	}
}

// race starts operations whose result does not depend on their order.
func (m *ingestModel) race(racing *sync.WaitGroup) {
	for range 2 {
		putKey, write := m.randomKey(), m.newWrite()
		racing.Go(func() { m.put(putKey, write) })

		mergeKey, object := m.randomKey(), m.newObject()
		racing.Go(func() { m.merge(mergeKey, object) })
	}
	racing.Go(func() { m.checkScan(copiedPartition) })
}

// checkScan compares a scan with the changes that the observer has received before Began.
func (m *ingestModel) checkScan(partition uint16) {
	var want map[Key]uint64
	got := map[Key]uint64{}
	err := m.s.Scan(Scan{
		Partition: partition,
		Began: func() {
			m.mu.Lock()
			defer m.mu.Unlock()
			want = maps.Clone(m.observed)
		},
		Visit: func(item Item) bool {
			got[item.Key] = objectDigest(item.Object)
			return true
		},
	})

	maps.DeleteFunc(want, func(k Key, _ uint64) bool { return k.Partition != partition })
	if err != nil || !maps.Equal(got, want) {
		m.t.Errorf("the scan has found %v, but the observer has %v; error: %v", got, want, err)
	}
}

func (m *ingestModel) check() {
	t := m.t
	t.Helper()
	for offset := range uint16(3) {
		m.checkScan(copiedPartition - 1 + offset)
	}
	if len(m.observed) != len(m.objects) {
		t.Fatalf("the store has %d records, want %d", len(m.observed), len(m.objects))
	}

	words, err := indexedWords(m.s)
	logged := map[string]uint64{}
	_, changes := loggedChanges(t, m.s)
	for _, c := range changes {
		logged[c.Name] = c.Version
	}

	for k, want := range m.objects {
		if got := mustGet(t, m.s, k); !got.Equal(want) {
			t.Fatalf("%s has %v, want %v", k.Name, got.Clock, want.Clock)
		}
		if logged[k.Name] != want.Digest() {
			t.Fatalf("the change log lacks the last change of %s", k.Name)
		}
		for e := range (wordRules{}).Entries(k.Name, want) {
			if !words[e.Key] {
				t.Fatalf("the index lacks %.40q; error: %v", e.Key, err)
			}
		}
	}
}
