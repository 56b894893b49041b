package storage

import (
	"errors"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dgraph-io/badger/v4"

	"cartwheel/storage/internal/engine"
	"cartwheel/storage/internal/lsm"
	"cartwheel/vclock"
)

// While compactions are behind, writes are rejected before any of them has to block, and the store
// does not fail. This test disables compactions completely.
func TestWritesAreRefusedBeforeAStall(t *testing.T) {
	t.Parallel()
	cfg := smallConfig(t.TempDir())
	h := defaultHooks()
	h.Options = func(o *badger.Options) { o.NumCompactors = 0 }
	s := mustOpenHooked(t, cfg, h)
	var busy atomic.Bool
	for i := 0; !busy.Load(); {
		var writers sync.WaitGroup
		for range 16 {
			number := i
			writers.Go(func() {
				if _, err := put(s, scatteredKey(number), blindWrite(strings.Repeat("v", 30<<10))); errors.Is(err, ErrBusy) {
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
	if n := s.hooks.DB.Levels()[0].NumTables; n < engine.Level0Busy || n >= lsm.Level0Stall || s.Fenced() != nil {
		t.Errorf("%d tables in level 0; %v", n, s.Fenced())
	}
	if err := s.Scan(Scan{Partition: 7, Began: func() {}, Visit: func(Item) bool { return false }}); err != nil {
		t.Errorf("a scan: %v", err)
	}
	mustClose(t, s)
	s = mustOpen(t, cfg)
	await(t, "the compaction", func() bool { return s.hooks.DB.Levels()[0].NumTables < engine.Level0Busy })
	await(t, "a write", func() bool {
		_, err := put(s, key("later"), blindWrite("v"))
		return err == nil
	})
}

// A commit may wait as long as compactions make progress. If they stop too, the disk counts as
// hung.
func TestWaitingForCompactionsIsNotAHang(t *testing.T) {
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		h := defaultHooks()
		commit := h.Commit
		hang := make(chan struct{})
		h.Commit = func(txn *badger.Txn, at uint64) error {
			if at > 1 {
				<-hang
			}
			return commit(txn, at)
		}
		s := mustOpenHooked(t, smallConfig(dir), h)
		answer := make(chan error, 1)
		s.Put(Put{Key: key("k"), Write: blindWrite("v"), Done: func(_ vclock.Object, err error) { answer <- err }})
		for range 10 {
			time.Sleep(s.cfg.CommitTimeout / 2)
			s.sinceCompactionProgress.start() // as trackCompactionProgress does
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

// A process that is paused in the middle of a commit must not blame its disk when it resumes.
func TestPauseDuringCommitIsNotAHang(t *testing.T) {
	for name, c := range map[string]struct {
		isClosing  bool
		afterPause time.Duration // how much longer the commit takes
		want       error
	}{
		"healthy disk":  {false, 3 * time.Second, nil},
		"while closing": {true, 3 * time.Second, nil},
		"hung disk":     {false, 32 * time.Second, ErrFenced},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			synctest.Test(t, func(t *testing.T) {
				h := defaultHooks()
				commit, release := h.Commit, make(chan struct{})
				h.Commit = func(txn *badger.Txn, at uint64) error {
					if at > 1 {
						<-release
					}
					return commit(txn, at)
				}
				cfg := smallConfig(dir)
				cfg.CommitTimeout = 30 * time.Second
				s := mustOpenHooked(t, cfg, h)
				result := make(chan error, 1)
				s.Put(Put{Key: key("k"), Write: blindWrite("v"), Done: func(_ vclock.Object, err error) { result <- err }})
				var closing sync.WaitGroup
				if c.isClosing {
					closing.Go(func() { _ = s.Close() }) // mustClose gets the same error.
				}
				synctest.Wait()
				s.committing.since.Add(-int64(time.Hour)) // An hour passes without a tick.
				time.Sleep(c.afterPause)
				refusal := s.Fenced()
				close(release)
				if err := <-result; !errors.Is(err, c.want) || !errors.Is(refusal, c.want) {
					t.Errorf("the put returns %v and the store reports %v, want %v", err, refusal, c.want)
				}
				closing.Wait()
				mustClose(t, s)
			})
		})
	}
}
