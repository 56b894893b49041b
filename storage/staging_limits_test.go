package storage

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dgraph-io/badger/v4"

	"cartwheel/internal/base/valuesize"
	"cartwheel/storage/internal/blob"
)

// putBurst queues n writes of value at once, and waits until all have succeeded.
func putBurst(t *testing.T, s *Store, n int, value []byte) {
	f := &pipelineDriver{t: t, s: s}
	for i := range n {
		f.put("upload", key(fmt.Sprint(i)), uploadOf(i, value))
	}
	f.inFlight.Wait()

	if err := s.Failed(); err != nil {
		t.Error(err)
	}
}

func TestStagedFilesOnASlowDiskDoNotFailTheStore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := make(chan struct{}, 1)
		h := defaultHooks()
		h.writeBlob = func(g *blob.Group, id blob.ID, pieces ...[]byte) error {
			disk <- struct{}{}
			for _, piece := range pieces {
				time.Sleep(time.Duration(len(piece)) * time.Microsecond) // 1 MB/s
			}
			<-disk
			return g.Write(id, pieces...)
		}
		s := mustOpenHooked(t, largeValuesConfig(t.TempDir()), h)
		mustPut(t, s, key("first file"), blindWrite(stagedValue("")))

		putBurst(t, s, 5, make([]byte, valuesize.MaxLimit))
	})
}

// Staged records that get no file all join one batch, which then takes many transactions.
func TestStagedChunksOnASlowDiskDoNotFailTheStore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := defaultHooks()
		h.writeBlob = func(*blob.Group, blob.ID, ...[]byte) error {
			time.Sleep(time.Second)
			return blob.ErrNotWritten
		}
		commit := h.Commit
		h.Commit = func(txn *badger.Txn, at uint64) error {
			time.Sleep(2 * time.Second)
			return commit(txn, at)
		}
		s := mustOpenHooked(t, blobConfig(t.TempDir()), h)
		mustPut(t, s, key("first file"), blindWrite(largeValue("")))

		putBurst(t, s, 9, make([]byte, stagedBytes))
	})
}

// The result of each put can be a copy of the whole object (see maxPutResultsPerTxn).
func TestResultsOfStagedPutsCountAsMemory(t *testing.T) {
	withBlockedFiles(t, func(t *testing.T, f *blockedFiles) {
		f.s.tasks <- func() { time.Sleep(maxBatchDelay) } // The next batch stays open while the batch writer is busy.
		f.s.Drop(Drop{Key: key("absent"), Done: func(bool, error) {}})
		synctest.Wait()

		results := f.put("large", key("a"), blindWrite(repeated(f.s.db.Limits.Inline+1, "v"))).ValueBytes()
		for range 20 {
			results += f.put("small", key("a"), blindWrite("sibling")).ValueBytes()
		}
		f.expect()
		if memory := f.s.staging.memory; memory < results {
			t.Errorf("results of %d bytes count as %d bytes", results, memory)
		}

		f.release(nil)
		f.inFlight.Wait()
		if memory := f.s.staging.memory; memory != 0 {
			t.Errorf("%d bytes still count after the commit", memory)
		}
	})
}
