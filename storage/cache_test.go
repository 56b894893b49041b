package storage

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"cartwheel/internal/testkit/longtest"
	"cartwheel/storage/internal/codec"
	"cartwheel/storage/internal/engine"
	"cartwheel/vclock"
)

// cacheContents returns the values in a cache by hash, and checks each shard's byte counts.
func cacheContents(t *testing.T, c *cache) map[uint64][]byte {
	t.Helper()
	all := map[uint64][]byte{}
	for i := range c.shards {
		s := &c.shards[i]
		var younger, older int64
		for k, v := range s.older {
			older += cacheCharge(v)
			all[k] = v
		}
		for k, v := range s.younger {
			younger += cacheCharge(v)
			all[k] = v
		}
		if younger != s.bytes || younger > c.limit || older > c.limit {
			t.Fatalf("shard %d has %d and %d bytes and counts %d, the limit is %d", i, younger, older, s.bytes, c.limit)
		}
	}
	return all
}

func cacheEntry(k Key, form byte, body string) engine.Entry {
	key := codec.RecordKey(k)
	return engine.Entry{Key: key, Value: codec.Seal(key, append(codec.NewValue(form, len(body)), body...))}
}

// After any sequence of operations, the cache is within its limit, and has either the newest value
// of a key or none.
func TestCacheAgainstAMap(t *testing.T) {
	longtest.Heavy(t)
	random := rand.New(rand.NewPCG(1, 2))
	c := newCache(64<<10, 0, 0)
	model := map[string][]byte{}
	forms := []byte{codec.FormRecord, codec.FormRecord, codec.FormRecord, codec.FormChunkHeader}
	c.lastCommitTS = 1
	hits := 0
	for at := uint64(2); at < 20_000; at++ {
		k := Key{Partition: uint16(random.IntN(4)), Name: fmt.Sprint(random.IntN(60))}
		e := cacheEntry(k, forms[random.IntN(len(forms))], strings.Repeat("v", random.IntN(1500)))
		switch random.IntN(4) {
		case 0:
			if random.IntN(8) == 0 {
				e.Value = nil
			}
			c.applyCommit([]engine.Entry{e}, at, func() { model[string(e.Key)] = e.Value })
		case 1: // a read at an outdated snapshot
			c.addIfCurrent(e, c.lastCommitTS-1, c.clears.Load())
		case 2: // a read of the current value
			if v := model[string(e.Key)]; v != nil {
				c.addIfCurrent(engine.Entry{Key: e.Key, Value: v}, c.lastCommitTS, c.clears.Load())
			}
		case 3:
			if got := c.get(e.Key); got != nil {
				hits++
				if !bytes.Equal(got, model[string(e.Key)]) || got[4] != codec.FormRecord {
					t.Fatalf("at %d: the cache has %q, the database %q", at, got, model[string(e.Key)])
				}
			}
		}
	}
	cacheContents(t, c)
	for k := range model {
		if got := c.get([]byte(k)); got != nil && !bytes.Equal(got, model[k]) { // A get can evict other values.
			t.Errorf("%q: the cache has %q, the database %q", k, got, model[k])
		}
	}
	if hits < 1000 {
		t.Errorf("%d hits: nothing was tested", hits)
	}
}

// A key never returns the object of another key with the same hash.
func TestKeysWithOneHashDoNotMix(t *testing.T) {
	s := mustOpen(t, smallConfig(t.TempDir()))
	mustPut(t, s, key("a"), blindWrite("of a"))
	mustPut(t, s, key("b"), blindWrite("of b"))
	shard, hash := s.cache.shardFor(codec.RecordKey(key("a")))
	other := s.cache.get(codec.RecordKey(key("b")))
	shard.mu.Lock()
	shard.set(hash, other, s.cache.limit)
	shard.mu.Unlock()
	if o, ok := s.GetCached(key("a")); ok {
		t.Errorf("a has %q", values(o))
	}
	if got := values(mustPut(t, s, key("a"), blindWrite("second"))); !strings.Contains(got, "of a") || strings.Contains(got, "of b") {
		t.Errorf("a has %q after a write", got)
	}
}

// A value that is read regularly stays cached while many others are evicted.
func TestCacheKeepsRecentlyUsedValues(t *testing.T) {
	c := newCache(64<<10, 0, 0)
	used := cacheEntry(key("used"), codec.FormRecord, "value")
	unused := cacheEntry(key("unused"), codec.FormRecord, "value")
	c.applyCommit([]engine.Entry{used, unused}, 1, func() {})
	for i := range 5000 {
		c.applyCommit([]engine.Entry{cacheEntry(key(fmt.Sprint(i)), codec.FormRecord, "value")}, uint64(i+2), func() {})
		if c.get(used.Key) == nil {
			t.Fatalf("gone after %d others", i)
		}
	}
	if c.get(unused.Key) != nil {
		t.Error("what was not used is still there")
	}
	cacheContents(t, c)
}

// Hints, chunk headers and oversized values are not cached.
func TestCacheSkipsUncacheableValues(t *testing.T) {
	c := newCache(64<<10, 0, 0)
	hint := key("hint")
	hint.Hint = "owner"
	for name, e := range map[string]engine.Entry{
		"hint":   cacheEntry(hint, codec.FormRecord, "value"),
		"head":   cacheEntry(key("head"), codec.FormChunkHeader, "value"),
		"short":  {Key: codec.RecordKey(key("short")), Value: []byte("1234")},
		"large":  cacheEntry(key("large"), codec.FormRecord, strings.Repeat("v", 64<<10)),
		"delete": {Key: codec.RecordKey(key("delete"))},
	} {
		c.applyCommit([]engine.Entry{e}, 1, func() {})
		c.addIfCurrent(e, 1, c.clears.Load())
		if c.get(e.Key) != nil {
			t.Errorf("%s is in the cache", name)
		}
	}
	if n := len(cacheContents(t, c)); n != 0 {
		t.Errorf("%d entries", n)
	}
}

// Readers run concurrently with a writer. After a commit is acknowledged, every reader sees its
// value or a later one, from the cache or from the database. No reader sees an older value than it
// saw before.
func TestCacheReadsAreMonotonic(t *testing.T) {
	const keys, commits = 40, 8_000
	c := newCache(8<<10, 0, 0) // too small for all keys
	var mu sync.Mutex          // guards the fake database and its snapshots
	type version struct{ at, number uint64 }
	database, visible := map[string][]version{}, uint64(0)
	snapshot := func() uint64 { mu.Lock(); defer mu.Unlock(); return visible }
	read := func(key string, at uint64) uint64 {
		mu.Lock()
		defer mu.Unlock()
		for i := len(database[key]) - 1; i >= 0; i-- {
			if v := database[key][i]; v.at <= at {
				return v.number
			}
		}
		return 0
	}
	body := func(k Key, n uint64) engine.Entry {
		return cacheEntry(k, codec.FormRecord, string(binary.BigEndian.AppendUint64(nil, n))+strings.Repeat("v", 100))
	}
	number := func(value []byte) uint64 { return binary.BigEndian.Uint64(value[codec.SealBytes:]) }
	var answered [keys]atomic.Uint64
	done := make(chan struct{})
	var wg sync.WaitGroup
	for r := range 4 {
		wg.Go(func() {
			random := rand.New(rand.NewPCG(3, uint64(r)))
			var seen [keys]uint64
			for {
				select {
				case <-done:
					return
				default:
				}
				i := random.IntN(keys)
				k := key(fmt.Sprint(i))
				least := max(seen[i], answered[i].Load())
				var got uint64
				if value := c.get(codec.RecordKey(k)); value != nil {
					got = number(value)
				} else {
					at := snapshot()
					got = read(string(codec.RecordKey(k)), at)
					if e := body(k, got); got > 0 {
						c.addIfCurrent(e, at, c.clears.Load())
					}
				}
				if got < least {
					t.Errorf("key %d: read %d after %d", i, got, least)
					return
				}
				seen[i] = got
			}
		})
	}
	random := rand.New(rand.NewPCG(4, 4))
	for at := uint64(1); at <= commits; at++ {
		i := random.IntN(keys)
		e := body(key(fmt.Sprint(i)), at)
		mu.Lock()
		// All versions stay, because a reader can be descheduled for any number of commits.
		database[string(e.Key)] = append(database[string(e.Key)], version{at, at})
		mu.Unlock()
		c.applyCommit([]engine.Entry{e}, at, func() {
			mu.Lock()
			defer mu.Unlock()
			visible = at
		})
		answered[i].Store(at)
	}
	close(done)
	wg.Wait()
}

// A store behaves the same whether its cache holds everything or nothing.
func TestCacheMakesNoDifference(t *testing.T) {
	longtest.Heavy(t)
	t.Parallel()
	cached, bare := quickConfig(t.TempDir()), quickConfig(t.TempDir())
	bare.CacheBytes, cached.Run, bare.Run = 1, 7, 7
	stores := []*Store{mustOpen(t, cached), mustOpen(t, bare)}
	random := rand.New(rand.NewPCG(5, 5))
	foreign := vclock.NewActors(9)
	for i := range 600 {
		k := key(fmt.Sprint(random.IntN(20)))
		size, kind := random.IntN(300), random.IntN(10)
		if random.IntN(100) == 0 {
			size = 200_000 // in chunks
		}
		w := vclock.Write{Value: bytes.Repeat([]byte{byte(i)}, size), TakeLocal: random.IntN(3) > 0}
		object := vclock.Record{Object: vclock.Object{}}.Put(w, foreign).Object
		var digests [2]uint64
		for n, s := range stores {
			known, _ := s.CachedDigest(k)
			o := mustGet(t, s, k)
			if digests[n] = objectDigest(o); known != digests[n] {
				t.Fatalf("step %d: the digest in memory is %x, that of the object %x", i, known, digests[n])
			}
			switch {
			case kind < 4:
				mustPut(t, s, k, w)
			case kind < 7:
				mustMerge(t, s, k, object)
			case kind == 7 && !o.Missing():
				if ok, err := drop(s, k, o.Digest()); !ok || err != nil {
					t.Fatal(ok, err)
				}
			}
		}
		if digests[0] != digests[1] {
			t.Fatalf("step %d: the stores differ in %v", i, k)
		}
	}
	if n := len(cacheContents(t, stores[0].cache)); n == 0 {
		t.Error("nothing is in the cache")
	}
	if n := len(cacheContents(t, stores[1].cache)); n != 0 {
		t.Errorf("%d entries are in the cache that should hold nothing", n)
	}
}

// A cached value is verified like a value from disk, and the store falls back to the disk if that
// fails.
func TestCorruptCacheEntryIsNotReturned(t *testing.T) {
	s := mustOpen(t, smallConfig(t.TempDir()))
	mustPut(t, s, key("k"), blindWrite("value"))
	if o, ok := s.GetCached(key("k")); !ok || values(o) != "value" {
		t.Fatalf("a written object is not in memory: %v", o)
	}
	value := s.cache.get(codec.RecordKey(key("k")))
	value[len(value)-1] ^= 1
	if o, ok := s.GetCached(key("k")); ok {
		t.Errorf("read %v", o)
	}
	if got := values(mustGet(t, s, key("k"))); got != "value" {
		t.Errorf("read %q", got)
	}
	if _, ok := s.GetCached(key("k")); !ok {
		t.Error("the value from the disk did not replace the damaged one")
	}
}

// The cache is empty after Open, and is unusable after Close.
func TestCacheOpensEmptyAndCloses(t *testing.T) {
	cfg := smallConfig(t.TempDir())
	s := mustOpen(t, cfg)
	mustPut(t, s, key("k"), blindWrite("value"))
	mustClose(t, s)
	if _, ok := s.GetCached(key("k")); ok {
		t.Error("the closed store has it in memory")
	}
	if _, err := s.Get(key("k")); !errors.Is(err, ErrClosed) {
		t.Errorf("read from a closed store: %v", err)
	}
	s = mustOpen(t, cfg)
	if _, ok := s.GetCached(key("k")); ok {
		t.Error("a new store has something in memory")
	}
	mustGet(t, s, key("k"))
	if o, ok := s.GetCached(key("k")); !ok || values(o) != "value" {
		t.Errorf("what was read is not in memory: %v", o)
	}
}

// No reader can use the cache while a commit becomes visible: it would find the new value in the
// database and the old one in the cache, or the other way round.
func TestCommitIsVisibleUnderAllLocks(t *testing.T) {
	c := newCache(64<<10, 0, 0)
	e := cacheEntry(key("k"), codec.FormRecord, "value")
	c.applyCommit([]engine.Entry{e}, 1, func() {
		for i := range c.shards {
			if c.shards[i].mu.TryLock() {
				c.shards[i].mu.Unlock()
				t.Errorf("shard %d is not locked", i)
			}
			if len(c.shards[i].younger) > 0 {
				t.Errorf("shard %d has what is not visible yet", i)
			}
		}
	})
	if c.get(e.Key) == nil {
		t.Error("what is visible is not in the cache")
	}
}

// A record is corrupted on disk while the cache has a valid copy. After a scan has found the
// corruption, the merge that repairs the object must write it, report the change, and survive a
// restart.
func TestCacheDoesNotHideCorruption(t *testing.T) {
	cfg := smallConfig(t.TempDir())
	var corrupt, changed int
	observerOf(&cfg).RecordCorrupt = func(Key) { corrupt++ }
	observerOf(&cfg).Committed = func(Change, vclock.Object, vclock.Object) { changed++ }
	s := mustOpen(t, cfg)
	object := mustPut(t, s, key("k"), blindWrite("value"))
	good := bytes.Clone(rawValue(t, s, codec.RecordKey(key("k"))))
	flipBit(t, s, codec.RecordKey(key("k")))
	s.cache.addIfCurrent(engine.Entry{Key: codec.RecordKey(key("k")), Value: good}, s.db.LastCommitTS, s.cache.clears.Load())
	countCorrupt := func() (n int) {
		err := s.Scan(Scan{Partition: key("k").Partition, Visit: func(i Item) bool {
			if i.Err != nil {
				n++
			}
			return true
		}})
		if err != nil {
			t.Error(err)
		}
		return n
	}
	if n := countCorrupt(); n != 1 || corrupt != 1 {
		t.Fatalf("%d corrupt records, reported %d; want one", n, corrupt)
	}
	changed = 0
	mustMerge(t, s, key("k"), object)
	if n := countCorrupt(); n != 0 || changed != 1 {
		t.Errorf("after the repair %d corrupt records, reported %d changes; want none and one", n, changed)
	}
	mustClose(t, s)
	s = mustOpen(t, cfg)
	if o, err := s.Get(key("k")); err != nil || !o.Equal(object) {
		t.Errorf("after a restart: %v, %v", o, err)
	}
	mustClose(t, s)
}

// A cold merge evicts the old value from the cache, and caches only the new digest.
func TestColdMergeStaysOutOfTheCache(t *testing.T) {
	s, k := mustOpen(t, smallConfig(t.TempDir())), key("k")
	mustPut(t, s, k, blindWrite("old"))
	done := make(chan error, 1)
	other := vclock.Record{}.Put(blindWrite("new"), vclock.NewActors(1)).Object
	s.Merge(Merge{Key: k, Object: other, Cold: true, Done: func(err error) { done <- err }})
	if err := <-done; err != nil {
		t.Fatal(err)
	}
	if o, ok := s.GetCached(k); ok {
		t.Errorf("the cache has %d values", len(o.Siblings))
	}
	digest, _ := s.CachedDigest(k)
	if o := mustGet(t, s, k); len(o.Siblings) != 2 || o.Digest() != digest {
		t.Errorf("%d values with the digest %x, and %x in memory", len(o.Siblings), o.Digest(), digest)
	}
	if _, ok := s.GetCached(k); !ok {
		t.Error("a read has not brought the record into the cache")
	}
}

// Operators use the lookup count to see whether the cache is large enough.
func TestLookupsCountCacheMisses(t *testing.T) {
	s := mustOpen(t, smallConfig(t.TempDir()))
	for i, step := range []struct {
		do      func()
		lookups int64
	}{
		{func() { mustPut(t, s, key("k"), blindWrite("a")) }, 1},
		{func() { mustPut(t, s, key("k"), blindWrite("b")); mustGet(t, s, key("k")) }, 1},
		{func() { s.cache.clear(); mustGet(t, s, key("k")) }, 2},
		{func() { mustGet(t, s, key("k")) }, 2},
	} {
		step.do()
		if st := s.Stats(); st.Lookups != step.lookups || st.LookupTime <= 0 {
			t.Errorf("step %d: %d lookups in %v, want %d", i, st.Lookups, st.LookupTime, step.lookups)
		}
	}
}
