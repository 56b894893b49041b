package storage

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"cartwheel/storage/internal/codec"
	"cartwheel/storage/internal/engine"
	"cartwheel/vclock"
)

// The table has either the latest digest of a key or none. If it has enough slots, it has every
// digest.
func TestDigestsAgainstAMap(t *testing.T) {
	const keys = 1000
	for _, most := range []int{0, 1, 2, 7, 64, 500, 2 * keys} {
		random, table, model := rand.New(rand.NewPCG(1, uint64(most))), digestTable{maxSlots: most}, map[uint64]uint64{}
		hashes := make([]uint64, keys)
		for i := range hashes {
			hashes[i] = random.Uint64() | 1
		}
		for step := range uint64(20_000) {
			hash := hashes[random.IntN(keys)]
			if got := table.get(hash); got != model[hash] && (got != 0 || most > keys) || len(table.slots) > most {
				t.Fatalf("%d of %d slots, step %d: digest %d, want %d", len(table.slots), most, step, got, model[hash])
			}
			model[hash] = step * random.Uint64N(3)
			table.set(hash, model[hash])
		}
	}
}

func TestDigestTableUsesLittleMemory(t *testing.T) {
	random, table := rand.New(rand.NewPCG(2, 2)), digestTable{maxSlots: 1 << 30}
	for keys := 1; keys < 50_000; keys++ {
		gone := random.Uint64() | 1
		table.set(gone, 1)
		table.set(gone, 0)
		table.set(random.Uint64()|1, 1)
		if bytes := len(table.slots) * digestSlotBytes; keys > minDigestSlots && bytes > 24*keys {
			t.Fatalf("%d bytes for %d keys", bytes, keys)
		}
	}
}

func TestFullDigestTableAcceptsNewKeys(t *testing.T) {
	random, table, known := rand.New(rand.NewPCG(3, 3)), digestTable{maxSlots: 100}, uint64(0)
	for range 10_000 {
		hash := random.Uint64() | 1
		table.set(hash, 1)
		known += table.get(hash)
	}
	if known < 8000 {
		t.Errorf("%d of 10000 new keys were taken", known)
	}
}

func TestDigestFollowsTheRecord(t *testing.T) {
	for _, size := range []int{10, 200_000} { // inline and chunked
		t.Run(fmt.Sprint(size), func(t *testing.T) {
			cfg := smallConfig(t.TempDir())
			cfg.CacheBytes = 1
			s, k, w := mustOpen(t, cfg), key("k"), vclock.Write{Value: make([]byte, size)}
			want := func(after string, o vclock.Object) {
				t.Helper()
				if got, ok := s.CachedDigest(k); got != objectDigest(o) || ok == o.Missing() {
					t.Errorf("after %s: %x, %v; want %x", after, got, ok, objectDigest(o))
				}
			}
			want("a put", mustPut(t, s, k, w))
			o := mustPut(t, s, k, w)
			want("a second put", o)
			mustPut(t, s, Key{Partition: k.Partition, Name: k.Name, Hint: "other"}, w)
			want("a hint", o)
			s.reportCorruptBlock(engine.BlockID{}, nil, nil, ErrCorrupt)
			want("a damaged block", vclock.Object{})
			s.cache.addIfCurrent(engine.Entry{Key: codec.RecordKey(k), Digest: 1}, s.db.LastCommitTS-1, s.cache.clears.Load())
			want("a late read", vclock.Object{})
			want("a read", mustGet(t, s, k))
			s.reportIfCorrupt(k, storedRecord{err: ErrCorrupt})
			want("a damaged record", vclock.Object{})
			if ok, err := drop(s, k, mustGet(t, s, k).Digest()); !ok || err != nil {
				t.Fatal(ok, err)
			}
			want("a drop", vclock.Object{})
		})
	}
}

// A read that skips a corrupt block finds an older version. If the block becomes readable meanwhile, the cache must not keep that version.
func TestReadIsNotCachedIfABlockBecomesReadableMeanwhile(t *testing.T) {
	cfg := smallConfig(t.TempDir())
	cfg.LargeReads = 1
	s, k := mustOpen(t, cfg), key("k")
	mustPut(t, s, k, vclock.Write{Value: make([]byte, 200_000)})
	s.reportCorruptBlock(engine.BlockID{}, nil, nil, ErrCorrupt)
	s.largeReadSem <- struct{}{} // The read waits here.
	before, done := s.stats.gets.Load(), make(chan error)
	go func() {
		_, err := s.Get(k)
		done <- err
	}()
	await(t, "the read", func() bool { return s.stats.gets.Load() > before })
	s.reportCorruptBlock(engine.BlockID{}, nil, nil, nil)
	<-s.largeReadSem
	if err := <-done; err != nil {
		t.Fatal(err)
	}
	if _, ok := s.CachedDigest(k); ok {
		t.Error("the cache has kept the result of the read")
	}
}
