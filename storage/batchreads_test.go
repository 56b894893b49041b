package storage

import (
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"

	"cartwheel/internal/testkit/longtest"
	"cartwheel/vclock"
)

// With many cores, records are read and encoded concurrently. Batches fill up before all those records are
// used, and the same keys are in several batches at once, so a stale record would lose a sibling.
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

// A record is read for one batch, but its operation is applied several batches later, after a change.
func TestConcurrentlyReadRecordExpiresWithItsBatch(t *testing.T) {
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
	// The callback runs on the committer, which therefore receives all these operations at once. They are
	// exactly one round for two workers, so the last one is read together with the first, and not again.
	const operations, fullBatches = 2 * maxReadsPerWorker, 3
	submit("start", "v", func(vclock.Object) {
		submit("k", "first", nil)
		for i := range operations - fullBatches - 2 {
			submit(fmt.Sprint("small", i), "v", nil)
		}
		for i := range fullBatches {
			submit(fmt.Sprint("fills a batch", i), repeated(int(s.db.Limits.TxnBytes), "v"), nil)
		}
		submit("k", "second", nil)
	})
	pending.Wait()
	mustHaveValue(t, s, key("k"), "first,second")
}
