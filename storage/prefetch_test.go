package storage

import (
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"cartwheel/internal/testkit/longtest"
	"cartwheel/vclock"
)

// On a slow disk, queued writes read their records concurrently. On a fast disk, no record is
// looked up twice.
func TestWritesPrefetchOnASlowDisk(t *testing.T) {
	const writes = 340
	for _, c := range []struct {
		name    string
		read    time.Duration
		every   int64 // one in this many lookups is slow
		again   bool  // whether repeated lookups are also slow
		within  time.Duration
		lookups int64
	}{
		{"slow", 10 * time.Millisecond, 1, false, writes * 10 * time.Millisecond / 8, 2 * writes},
		{"fast", slowRead, 1, false, time.Second, writes},
		{"slow at times", 10 * time.Millisecond, 10, false, time.Second, writes},
		{"slow all the same", time.Millisecond, 1, true, time.Second, 2 * writes},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var inMemory sync.Map
				var lookups atomic.Int64
				h := defaultHooks()
				h.lookup = func(k Key) {
					if _, there := inMemory.LoadOrStore(k, true); lookups.Add(1)%c.every == 0 && (!there || c.again) {
						time.Sleep(c.read)
					}
				}
				s := mustOpenHooked(t, smallConfig(t.TempDir()), h)
				began, done := time.Now(), make(chan error, writes)
				for i := range writes {
					s.Put(Put{Key: key(fmt.Sprint(i)), Write: blindWrite(fmt.Sprint("v", i)), Done: func(_ vclock.Object, err error) { done <- err }})
				}
				for range writes {
					if err := <-done; err != nil {
						t.Fatal(err)
					}
				}
				t.Logf("%v, %d lookups", time.Since(began), lookups.Load())
				if time.Since(began) > c.within || lookups.Load() > c.lookups {
					t.Errorf("want at most %v and %d", c.within, c.lookups)
				}
				for i := range writes {
					if got := values(mustGet(t, s, key(fmt.Sprint(i)))); got != fmt.Sprint("v", i) {
						t.Fatalf("key %d has %q", i, got)
					}
				}
			})
		})
	}
}

// With many cores, records are read and encoded concurrently. Batches fill up before all prefetched operations are
// applied, and the same keys are in several batches at once, so a stale record would lose a sibling.
func TestConcurrentReadsAndEncodingLoseNoWrite(t *testing.T) {
	const keys, writesPerKey = 60, 12
	cfg, h := blobConfig(t.TempDir()), defaultHooks()
	cfg.CacheBytes, h.cores = 256<<10, 16
	s := mustOpenHooked(t, cfg, h)
	seed := longtest.Seed(t)
	done, objects := make(chan error, keys*writesPerKey), map[Key]vclock.Object{}
	for _, i := range rand.New(rand.NewPCG(seed, 0)).Perm(keys * writesPerKey) {
		s.Put(Put{Key: key(fmt.Sprint(i % keys)), Write: blindWrite(fmt.Sprint(i, repeated(i%keys*40, "v"))), Done: func(_ vclock.Object, err error) { done <- err }})
	}
	for range keys * writesPerKey {
		if err := <-done; err != nil {
			t.Fatal(err)
		}
	}
	for i := range keys {
		k := key(fmt.Sprint(i))
		if objects[k] = mustGet(t, s, k); len(objects[k].Siblings) != writesPerKey {
			t.Errorf("key %d has %d siblings, want %d", i, len(objects[k].Siblings), writesPerKey)
		}
	}
	checkBlobFiles(t, s, objects)
}

// An operation is prefetched for one batch, but is applied several batches later, after its record has changed.
func TestPrefetchedRecordExpiresWithItsBatch(t *testing.T) {
	h := defaultHooks()
	h.cores = 16
	s := mustOpenHooked(t, smallConfig(t.TempDir()), h)
	var pending sync.WaitGroup
	submit := func(name, value string, minted func(vclock.Object)) {
		pending.Add(1)
		s.Put(Put{Key: key(name), Write: blindWrite(value), Minted: minted, Done: func(_ vclock.Object, err error) {
			if err != nil {
				t.Error(err)
			}
			pending.Done()
		}})
	}
	// The callback runs on the committer, which therefore receives all these operations at once.
	submit("start", "v", func(vclock.Object) {
		submit("k", "first", nil)
		for i := range 2 * recordsPerWorker {
			submit(fmt.Sprint("small", i), "v", nil)
		}
		for i := range 3 {
			submit(fmt.Sprint("fills a batch", i), repeated(int(s.db.Limits.TxnBytes), "v"), nil)
		}
		submit("k", "second", nil)
	})
	pending.Wait()
	mustHaveValue(t, s, key("k"), "first,second")
}
