package storage

import (
	"errors"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"cartwheel/vclock"

	"github.com/dgraph-io/badger/v4"
)

// When compactions do not keep up, writes are refused as long as that lasts, before any has to wait, and nothing is
// fenced. (Here there are no compactions at all.)
func TestWritesAreRefusedBeforeAStall(t *testing.T) {
	cfg := small(t.TempDir())
	h := defaultHooks()
	h.options = func(o *badger.Options) { o.NumCompactors = 0 }
	s := mustOpenHooked(t, cfg, h)
	var busy atomic.Bool
	for i := 0; !busy.Load(); {
		var writers sync.WaitGroup
		for range 16 {
			number := i
			writers.Go(func() {
				if _, err := put(s, scattered(number), blind(strings.Repeat("v", 30<<10))); errors.Is(err, ErrBusy) {
					busy.Store(true)
				} else if err != nil {
					t.Error(err)
				}
			})
			i++
		}
		writers.Wait()
		if t.Failed() {
			return
		}
	}
	if n := s.db.Levels()[0].NumTables; n < level0Busy || n >= level0Stall || s.Fenced() != nil {
		t.Errorf("%d tables in level 0; %v", n, s.Fenced())
	}
	if err := s.Scan(Scan{Partition: 7, Began: func() {}, Visit: func(Item) bool { return false }}); err != nil {
		t.Errorf("a scan: %v", err)
	}
	mustClose(t, s)
	s = mustOpen(t, cfg)
	await(t, "the compaction", func() bool { return s.db.Levels()[0].NumTables < level0Busy })
	await(t, "a write", func() bool {
		_, err := put(s, key("later"), blind("v"))
		return err == nil
	})
}

// A commit may wait for compactions for as long as these go on; if they stop as well, the disk hangs.
func TestWaitForCompactionsIsNoHang(t *testing.T) {
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		h := defaultHooks()
		commit := h.commit
		hang := make(chan struct{})
		h.commit = func(txn *badger.Txn, at uint64) error {
			if at > 1 {
				<-hang
			}
			return commit(txn, at)
		}
		s := mustOpenHooked(t, small(dir), h)
		answer := make(chan error, 1)
		s.Put(Put{Key: key("k"), Write: blind("v"), Done: func(_ vclock.Object, err error) { answer <- err }})
		for range 10 {
			time.Sleep(s.cfg.CommitTimeout / 2)
			s.sinceCompactionProgress.start(s.openedAt) // as trackCompactionProgress does
		}
		if s.Fenced() != nil {
			t.Error(s.Fenced())
		}
		if err := <-answer; !errors.Is(err, ErrFenced) {
			t.Error(err)
		}
		close(hang)
		mustClose(t, s)
	})
}
