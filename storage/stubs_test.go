package storage

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"cartwheel/internal/model/register"
	"cartwheel/internal/testkit/longtest"
	"cartwheel/storage/internal/codec"
	"cartwheel/storage/internal/engine"
	"cartwheel/vclock"
)

// withOnlyStubs returns cfg with a cache that holds no values, and the given bytes of stubs in each shard.
func withOnlyStubs(cfg Config, shardBytes int64) Config {
	cfg.CacheBytes, cfg.StubBytes = 1, cacheShards*shardBytes
	return cfg
}

func wantStubsUsedAndEvicted(t *testing.T, s *Store) {
	t.Helper()
	st := s.Stats()
	t.Logf("%d writes used a stub, and %d stubs were evicted", st.StubWrites, st.StubEvictions)
	if st.StubWrites == 0 || st.StubEvictions == 0 {
		t.Error("the test must both use and evict stubs")
	}
}

// mixedIndexer indexes the metadata of all records, and the values of those whose names start with its prefix.
type mixedIndexer struct{ prefix string }

func (mixedIndexer) Indexes() []IndexID             { return []IndexID{wordIndex} }
func (i mixedIndexer) ReadsValues(name string) bool { return strings.HasPrefix(name, i.prefix) }
func (i mixedIndexer) Entries(name string, o vclock.Object) IndexEntries {
	var entries []IndexEntry
	var terms []string
	for _, s := range o.Siblings {
		if terms = append(terms, fmt.Sprint(s.Meta)); i.ReadsValues(name) {
			terms = append(terms, fmt.Sprintf("%.4s", s.Value))
		}
	}
	for _, term := range slices.Compact(slices.Sorted(slices.Values(terms))) {
		entries = append(entries, IndexEntry{Index: wordIndex, Key: term + "=" + name})
	}
	return slices.Values(entries)
}

// departedSender makes a put fail after its record has been loaded.
type departedSender struct{}

func (departedSender) HasLeft() bool { return true }

// stubWorkload generates operations on a few keys, from clients and from other replicas with current or outdated knowledge.
type stubWorkload struct {
	*rand.Rand
	step    int
	others  *vclock.Actors
	objects map[Key][]vclock.Object // the states that each key has had
	writes  map[Key][]vclock.Write
}

// recent returns the last element of list, or sometimes one of the 20 before it.
func recent[T any](random *rand.Rand, list []T) (element T) {
	switch n := len(list); {
	case n == 0:
		return element
	case random.IntN(8) == 0:
		return list[n-1-random.IntN(min(n, 21))]
	}
	return list[len(list)-1]
}

func (w *stubWorkload) newWrite(k Key) vclock.Write {
	if len(w.writes[k]) > 0 && w.IntN(6) == 0 { // a retry
		retry := recent(w.Rand, w.writes[k])
		return [...]vclock.Write{retry, retry.Repeated(), retry.Retried()}[w.IntN(3)]
	}
	w.step++
	size := w.IntN(300)
	if w.IntN(20) == 0 {
		size = [...]int{12_000, 25_000}[w.IntN(2)] // The first gets a blob file, and a put of the second is refused.
	}
	write := vclock.Write{
		Value: []byte(fmt.Sprint(w.step%7, repeated(size, "v"))), ContentType: "text/plain", Time: vclock.Time(w.step),
		TakeLocal: w.IntN(4) == 0, Unmarked: w.IntN(10) == 0,
	}
	switch seen := recent(w.Rand, w.objects[k]); w.IntN(12) {
	case 0:
	case 1:
		write.Context = seen.Clock
	default:
		write.Context = seen.Context()
	}
	if w.IntN(5) > 0 {
		write.RequestID = vclock.RequestID{1, 1, byte(w.step), byte(w.step >> 8)}
	}
	switch w.IntN(10) {
	case 0:
		write.Deleted, write.Value = true, nil
	case 1:
		write.Expiry = int64(1 + w.IntN(2)<<50) // in the past or in the future
	case 2:
		write.Meta = []vclock.Pair{{Name: "tag", Value: fmt.Sprint(w.IntN(3))}}
	case 3:
		write.RequestID = vclock.RequestID{2: byte(w.step), 3: byte(w.step >> 8)}.Lasting()
	}
	w.writes[k] = append(w.writes[k], write)
	return write
}

// next returns an operation on k, which submits itself to a store and passes a description of its outcome to done.
func (w *stubWorkload) next(k Key) func(s *Store, done func(string)) {
	seen := recent(w.Rand, w.objects[k])
	switch kind := w.IntN(20); {
	case kind < 10:
		p := Put{Key: k, Write: w.newWrite(k)}
		if kind == 0 {
			p.Base = &seen
		} else if kind == 1 {
			p.Sender = departedSender{}
		}
		return func(s *Store, done func(string)) {
			p.Done = func(o vclock.Object, err error) { done(fmt.Sprintf("put: %v, %x", err, o.Append(nil))) }
			s.Put(p)
		}
	case kind < 19:
		m := Merge{Key: k, Object: seen, Cold: w.IntN(10) == 0}
		if kind < 18 {
			m.Object = vclock.Record{Object: seen}.Put(w.newWrite(k), w.others).Object
		}
		if w.IntN(20) == 0 {
			m.Object.Siblings = nil
		}
		return func(s *Store, done func(string)) {
			m.Done = func(err error) { done(fmt.Sprint("merge: ", err)) }
			s.Merge(m)
		}
	}
	return func(s *Store, done func(string)) {
		s.Drop(Drop{Key: k, Digest: objectDigest(seen), Done: func(ok bool, err error) { done(fmt.Sprint("drop: ", ok, err)) }})
	}
}

// applyTogether makes the committer receive all operations at once, so that they share a batch, and returns their outcomes.
func applyTogether(s *Store, operations []func(*Store, func(string))) []string {
	outcomes := make([]string, len(operations))
	var wg sync.WaitGroup
	wg.Add(len(operations))
	s.Drop(Drop{Key: key("missing"), Done: func(bool, error) { // This runs on the committer's goroutine.
		for i, submit := range operations {
			submit(s, func(outcome string) { outcomes[i] = outcome; wg.Done() })
		}
	}})
	wg.Wait()
	return outcomes
}

// Two stores get the same random operations. One has no cache, and the other has a few stubs.
func TestStubsMakeNoDifference(t *testing.T) {
	longtest.Heavy(t)
	t.Parallel()
	var stores [2]*Store
	var changes [2][]string
	now := time.UnixMilli(1_800_000_000_000)
	for i := range stores {
		cfg, h := withOnlyStubs(blobConfig(t.TempDir()), int64(1+i*1500)), defaultHooks()
		cfg.Run, cfg.MaxSiblings, cfg.MaxValueBytes, cfg.Now, h.cores = 7, 3, 20_000, func() time.Time { return now }, 4
		cfg.Observers = []Observer{{AcceptsStubs: true, Committed: func(c Change, before, after vclock.Object) {
			changes[i] = append(changes[i], fmt.Sprint(c, before.Expires(), before.Lives(now, false), after.IsStub()))
		}}}
		stores[i] = mustOpenHooked(t, cfg, h)
		stores[i].SetIndexer(mixedIndexer{"1"})
		stores[i].SetChangeLogs(wordRules{})
	}
	w := stubWorkload{
		Rand: rand.New(rand.NewPCG(longtest.Seed(t), 1)), others: vclock.NewActors(9), objects: map[Key][]vclock.Object{}, writes: map[Key][]vclock.Write{},
	}
	stored := map[Key]vclock.Object{}
	for round := range 400 {
		var keys []Key
		var operations []func(*Store, func(string))
		for range 1 + w.IntN(1+w.IntN(50)) {
			k := key(fmt.Sprint(w.IntN(1 + w.IntN(100))))
			if len(keys) > 0 && w.IntN(5) == 0 {
				k = keys[len(keys)-1]
			}
			keys, operations = append(keys, k), append(operations, w.next(k))
		}
		want, got := applyTogether(stores[0], operations), applyTogether(stores[1], operations)
		for i, k := range keys {
			plain, cached := stores[0].readRecord(readTxn(stores[0]), k, readAll), stores[1].readRecord(readTxn(stores[1]), k, readAll)
			if got[i] != want[i] || !bytes.Equal(cached.record.Append(nil), plain.record.Append(nil)) {
				t.Fatalf("round %d: operation %d on %v has the outcome %.300s, want %.300s, or the records differ", round, i, k, got[i], want[i])
			}
			o := plain.record.Object
			if stub, ok := stores[1].CachedStub(k); ok && (stub.Digest() != o.Digest() || !stub.Context().Equal(o.Context())) {
				t.Fatalf("round %d: the stub of %v is outdated", round, k)
			}
			if w.IntN(4) == 0 && !mustGet(t, stores[1], k).Equal(o) {
				t.Fatalf("round %d: a read of %v differs", round, k)
			}
			stored[k], w.objects[k] = o, append(w.objects[k], o)
		}
	}
	wantStubsUsedAndEvicted(t, stores[1])
	var states [2]map[string]any
	for i, s := range stores {
		entries, err := indexedWords(s)
		if err != nil || len(entries) == 0 {
			t.Fatal(entries, err)
		}
		_, logged := loggedChanges(t, s)
		states[i] = map[string]any{
			"index entries": entries, "change logs": logged, "changes": changes[i], "replays": s.Stats().Replays, "obsolete bytes": s.db.ObsoleteBytes.Load(),
			"remembered writes": len(s.recentWrites.younger),
		}
		checkBlobFiles(t, s, stored)
	}
	for name, want := range states[0] {
		if !reflect.DeepEqual(states[1][name], want) {
			t.Errorf("the %s differ", name)
		}
	}
}

func TestOverwriteReadsNoValue(t *testing.T) {
	for _, size := range []int{0, 1000, 20_000} {
		cfg, k, others := withOnlyStubs(blobConfig(t.TempDir()), 1000), key("k"), vclock.NewActors(9)
		s, w := mustOpen(t, cfg), vclock.Write{Value: make([]byte, size)}
		mustPut(t, s, k, w)
		mustClose(t, s)
		s = mustOpen(t, cfg)
		o := mustGet(t, s, k) // The read fills the cache after the restart.
		for i := range 40 {
			if w.Context, w.RequestID = o.Context(), vclock.NewRequestID(); i%2 == 0 {
				o = mustPut(t, s, k, w)
			} else {
				o = vclock.Record{Object: o}.Put(w, others).Object
				mustMerge(t, s, k, o)
			}
		}
		if st := s.Stats(); st.Lookups != 1 || st.StubWrites != 40 || !mustGet(t, s, k).Equal(o) {
			t.Errorf("%d bytes: %d lookups and %d writes with a stub, want 1 and 40", size, st.Lookups, st.StubWrites)
		}
	}
}

// These writes seem to replace the stored value, but need it.
func TestWritesThatNeedTheValueUseNoStub(t *testing.T) {
	k := key("k")
	// ahead returns the clock of old, as it would be after writes that the store has forgotten in a rollback.
	ahead := func(old vclock.Object) vclock.Clock { return vclock.Clock{{Actor: old.Clock[0].Actor, Counter: 5}} }
	for name, c := range map[string]struct {
		configure func(*Config)
		write     func(*testing.T, *Store, vclock.Object)
		want      string
	}{
		"a put after a rollback": {nil, func(t *testing.T, s *Store, old vclock.Object) {
			mustPut(t, s, k, vclock.Write{Context: ahead(old), Value: []byte("new")})
		}, "old,new"},
		"a merge after a rollback": {nil, func(t *testing.T, s *Store, old vclock.Object) {
			mustMerge(t, s, k, vclock.Record{}.Put(vclock.Write{Context: ahead(old), Value: []byte("new")}, vclock.NewActors(9)).Object)
		}, "new,old"},
		"a put after a rollback of a hint's actor": {nil, func(t *testing.T, s *Store, old vclock.Object) {
			delivered := deliverHint(t, s, hint("a", "k"), blindWrite("delivered"))
			mustPut(t, s, k, vclock.Write{Context: old.Clock.Join(ahead(delivered)), Value: []byte("new")})
		}, "old,new"},
		"an observer": {func(cfg *Config) { observerOf(cfg).Committed = func(Change, vclock.Object, vclock.Object) {} },
			func(t *testing.T, s *Store, _ vclock.Object) { mustPut(t, s, k, replacingWrite("new")) }, "new"},
		"an indexer": {nil, func(t *testing.T, s *Store, _ vclock.Object) {
			mustPut(t, maintainDerived(t, s), k, replacingWrite("new"))
		}, "new"},
		"an object near the size limit": {func(cfg *Config) { cfg.MaxObjectBytes = 200 },
			func(t *testing.T, s *Store, _ vclock.Object) { mustPut(t, s, k, replacingWrite("new")) }, "new"},
	} {
		t.Run(name, func(t *testing.T) {
			cfg := withOnlyStubs(smallConfig(t.TempDir()), 1000)
			if c.configure != nil {
				c.configure(&cfg)
			}
			s := mustOpen(t, cfg)
			c.write(t, s, mustPut(t, s, k, blindWrite("old")))
			if got, n := values(mustGet(t, s, k)), s.Stats().StubWrites; got != c.want || n != 0 {
				t.Errorf("the key has %q after %d writes with a stub, want %q", got, n, c.want)
			}
		})
	}
}

func TestOnlyPlainRecordsHaveStubs(t *testing.T) {
	s := mustOpen(t, withOnlyStubs(smallConfig(t.TempDir()), 1000))
	hint := Key{Name: "hint", Hint: "owner"}
	mustPut(t, s, hint, blindWrite("value"))
	mustPut(t, s, key("chunks"), blindWrite(repeated(200_000, "v")))
	mustMerge(t, s, key("register"), register.Placeholder())
	for _, k := range []Key{hint, key("chunks"), key("register")} {
		_, afterWrite := s.CachedStub(k)
		isMissing := mustGet(t, s, k).Missing()
		if _, afterRead := s.CachedStub(k); afterWrite || afterRead || isMissing {
			t.Errorf("%v is missing, or has a stub", k)
		}
	}
}

// The batch writer may get another indexer than the one for which the committer has chosen a stub.
func TestIndexerChangesAfterStubWasChosen(t *testing.T) {
	s := mustOpen(t, withOnlyStubs(smallConfig(t.TempDir()), 1000))
	s.SetIndexer(mixedIndexer{"other"})
	mustPut(t, s, key("k"), blindWrite("old"))
	done := make(chan error)
	s.Put(Put{
		Key: key("k"), Write: replacingWrite(""),
		Minted: func(vclock.Object) { s.SetIndexer(mixedIndexer{"k"}) }, Done: func(_ vclock.Object, err error) { done <- err },
	})
	if err := <-done; err != nil {
		t.Fatal(err)
	}
	if entries, err := indexedWords(s); !entries["=k"] || s.Stats().StubWrites != 1 {
		t.Errorf("the index has %v, error %v", entries, err)
	}
}

// A stub with a flipped bit, or the stub of another key with the same hash, is a miss.
func TestWrongStubIsNotUsed(t *testing.T) {
	s := mustOpen(t, withOnlyStubs(smallConfig(t.TempDir()), 1000))
	other := mustPut(t, s, key("other"), blindWrite("other"))
	ofOther := s.cache.getStub(codec.RecordKey(key("other")))
	mustPut(t, s, key("k"), blindWrite("old"))
	shard, hash := s.cache.shardFor(codec.RecordKey(key("k")))
	bucket, start, end := shard.stubs.find(hash)
	for bit := 8 * start; bit < 8*end; bit++ {
		(*bucket)[bit/8] ^= 1 << (bit % 8)
		// A length that is too large is harmless in the last entry.
		if _, ok := s.CachedStub(key("k")); ok && (bit/8-start)/2 != 4 {
			t.Errorf("a stub with bit %d flipped was used", bit)
		}
		(*bucket)[bit/8] ^= 1 << (bit % 8)
	}
	shard.stubs.set(hash, ofOther)
	if got := values(mustPut(t, s, key("k"), vclock.Write{Context: other.Clock, Value: []byte("new")})); got != "old,new" {
		t.Errorf("the key has %q", got)
	}
}

func TestCorruptionEvictsStubs(t *testing.T) {
	s := mustOpen(t, withOnlyStubs(smallConfig(t.TempDir()), 1000))
	for name, report := range map[string]func(){
		"record": func() { s.reportIfCorrupt(key("k"), storedRecord{err: ErrCorrupt}) },
		"block":  func() { s.reportCorruptBlock(engine.BlockID{}, nil, nil, ErrCorrupt) },
	} {
		mustPut(t, s, key("k"), replacingWrite("value"))
		_, before := s.CachedStub(key("k"))
		report()
		if _, after := s.CachedStub(key("k")); !before || after {
			t.Errorf("a corrupt %s: the stub is cached before: %v, and after: %v", name, before, after)
		}
	}
}

// The cache has the latest stub of a key or none, and its values and stubs together stay within the limit for values.
func TestStubsAgainstAMap(t *testing.T) {
	const limit = 1 << 20
	random, c, model := rand.New(rand.NewPCG(1, 1)), newCache(limit, 0, limit*3/4), map[string][]byte{}
	hits := 0
	for at := range uint64(20_000) {
		e := cacheEntry(key(fmt.Sprint(random.IntN(3000))), codec.FormRecord, repeated(500, "v"))
		if got := c.getStub(e.Key); got != nil {
			if hits++; !bytes.Equal(got, model[string(e.Key)]) {
				t.Fatalf("step %d: the stub is outdated", at)
			}
		}
		if at > 2000 && random.IntN(10) > 0 {
			e.Stub = fmt.Append(make([]byte, random.IntN(800)), at)
		}
		c.applyCommit([]engine.Entry{e}, at, func() { model[string(e.Key)] = e.Stub })
		shard, _ := c.shardFor(e.Key)
		used := shard.bytes + shard.olderBytes
		for _, b := range shard.stubs.buckets {
			used += int64(cap(b))
		}
		if used > limit/cacheShards {
			t.Fatalf("step %d: a shard uses %d bytes", at, used)
		}
	}
	if hits == 0 || c.evictedStubs.Load() == 0 {
		t.Errorf("%d hits and %d evictions", hits, c.evictedStubs.Load())
	}
}
