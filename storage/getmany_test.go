package storage

import (
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"sync/atomic"
	"syscall"
	"testing"

	"cartwheel/storage/internal/codec"
	"cartwheel/vclock"
)

func spreadKey(i int) Key { return Key{Partition: uint16(i % 3), Name: fmt.Sprintf("k%04d", i)} }

// mergeUncached stores a value or a tombstone as repair would.
func mergeUncached(t *testing.T, s *Store, k Key, w vclock.Write) {
	t.Helper()
	done := make(chan error, 1)
	o := vclock.Record{}.Put(w, vclock.NewActors(1)).Object
	s.Merge(Merge{Key: k, Object: o, Cold: true, Done: func(err error) { done <- err }})
	if err := <-done; err != nil {
		t.Fatal(err)
	}
}

func getMany(t *testing.T, s *Store, keys []Key, maxBytes int64) map[int]vclock.Object {
	t.Helper()
	got := map[int]vclock.Object{}
	if err := s.GetMany(keys, maxBytes, func(i int, o vclock.Object) { got[i] = o }); err != nil {
		t.Fatal(err)
	}
	return got
}

// Dense keys are read by a walk and sparse keys by lookups. Both must return what Get returns.
func TestGetManyEqualsGet(t *testing.T) {
	const records = 600
	s := mustOpen(t, ingestConfig(t.TempDir()))
	for i := range records {
		if i%7 != 0 {
			mergeUncached(t, s, spreadKey(i), vclock.Write{Value: fmt.Append(nil, i)})
		}
	}

	for seed := range uint64(50) {
		random := rand.New(rand.NewPCG(seed, 0))
		var keys []Key
		maxGap := 1 + random.IntN(60)
		for i := random.IntN(records); i < records+50; i += random.IntN(maxGap + 1) {
			keys = append(keys, spreadKey(i))
		}
		random.Shuffle(len(keys), func(a, b int) { keys[a], keys[b] = keys[b], keys[a] })

		got := getMany(t, s, keys, math.MaxInt64)
		for i, k := range keys {
			if o, wasRead := got[i]; !wasRead || !o.Equal(mustGet(t, s, k)) {
				t.Fatalf("seed %d: %s is %v (read: %t)", seed, k.Name, o, wasRead)
			}
		}
	}
}

func TestGetManyIsBoundedAndCachesNothing(t *testing.T) {
	s := mustOpen(t, ingestConfig(t.TempDir()))
	var keys []Key
	for i := range 30 {
		keys = append(keys, spreadKey(i))
		mergeUncached(t, s, keys[i], vclock.Write{Value: make([]byte, 1000)})
	}

	if n := len(getMany(t, s, keys, 15_000)); n != 14 {
		t.Errorf("a limit of 15,000 bytes allowed %d records of 1,000 bytes", n)
	}
	for _, k := range keys {
		if _, isCached := s.GetCached(k); isCached {
			t.Fatalf("%s is cached", k.Name)
		}
	}
}

// neighbours stores count keys of one partition. GetMany looks up one key, and walks to ten.
func neighbours(t *testing.T, s *Store, count int) (keys []Key) {
	for i := range count {
		keys = append(keys, key(copyName(i)))
		mergeUncached(t, s, keys[i], vclock.Write{Value: []byte("v")})
	}
	return keys
}

// A visit with the zero Object would claim that the key is missing.
func TestGetManyReportsAndOmitsACorruptRecord(t *testing.T) {
	for _, count := range []int{1, 10} {
		var told corruptionReports
		cfg := ingestConfig(t.TempDir())
		told.observe(&cfg)
		s := mustOpen(t, cfg)
		keys := neighbours(t, s, count)
		flipBit(t, s, codec.RecordKey(keys[0]))

		got := getMany(t, s, keys, math.MaxInt64)
		if _, wasVisited := got[0]; wasVisited || len(got) != count-1 {
			t.Errorf("%d of %d keys were visited; the corrupt one: %t", len(got), count, wasVisited)
		}
		if !told.has(keys[0].Partition) {
			t.Errorf("a read of %d keys has not reported the corruption", count)
		}
	}
}

func TestGetManyTakesNoUnreadableKeyForMissing(t *testing.T) {
	for _, count := range []int{1, 10} {
		var isFaulty atomic.Bool
		h := defaultHooks()
		h.Read = func() error { return errorIf(isFaulty.Load(), syscall.EIO) }
		h.ReadFile = func(string, int64, int) error { return h.Read() } // The store confirms a fault with this read.
		s := mustOpenHooked(t, ingestConfig(t.TempDir()), h)
		keys := neighbours(t, s, count)
		visit := func(i int, o vclock.Object) { t.Errorf("key %d of %d was visited with %v", i, count, o) }

		isFaulty.Store(true)
		if err := s.GetMany(keys, math.MaxInt64, visit); err == nil {
			t.Errorf("a failed read of %d keys has returned no error", count)
		}
		isFaulty.Store(false)

		mustClose(t, s)
		if err := s.GetMany(keys, math.MaxInt64, visit); !errors.Is(err, ErrClosed) {
			t.Errorf("a closed store has returned %v", err)
		}
	}
}

func TestTombstoneIsCachedOnlyInPlaceOfItsValue(t *testing.T) {
	s := mustOpen(t, ingestConfig(t.TempDir()))
	for i, wasCached := range []bool{false, true} {
		k := spreadKey(i)
		mergeUncached(t, s, k, vclock.Write{Value: []byte("v")})
		value := getMany(t, s, []Key{k}, math.MaxInt64)[0]
		if wasCached {
			mustGet(t, s, k)
		}

		done := make(chan error, 1)
		tombstone := vclock.Record{Object: value}.Put(vclock.Write{Context: value.Context(), Deleted: true}, vclock.NewActors(2)).Object
		s.Merge(Merge{Key: k, Object: tombstone, Done: func(err error) { done <- err }})
		if err := <-done; err != nil {
			t.Fatal(err)
		}

		if _, isCached := s.GetCached(k); isCached != wasCached {
			t.Errorf("the value was cached: %t; the tombstone is cached: %t", wasCached, isCached)
		}
		if digest, ok := s.CachedDigest(k); ok && digest != tombstone.Digest() || !mustGet(t, s, k).Equal(tombstone) {
			t.Error("the store serves the deleted value")
		}
	}
}
