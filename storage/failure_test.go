package storage

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"cartwheel/vclock"

	"github.com/dgraph-io/badger/v4"
)

// checkFenced checks that writes are refused with the reason, and that reads go on.
func checkFenced(t *testing.T, s *Store, reason string) {
	t.Helper()
	_, putErr := put(s, key("later"), blind("v"))
	for what, err := range map[string]error{"put": putErr, "merge": merge(s, key("later"), vclock.Object{}),
		"Fenced": s.Fenced()} {
		if !errors.Is(err, ErrFenced) || !strings.Contains(err.Error(), reason) ||
			!strings.Contains(err.Error(), "restart") {
			t.Errorf("%s: %v, want a fence that names %q and says what to do", what, err, reason)
		}
	}
	if got := values(mustGet(t, s, key("acknowledged"))); got != "v" {
		t.Errorf("reads %q", got)
	}
	if !s.Stats().Fenced {
		t.Error("stats do not say so")
	}
}

func TestFailedCommitFences(t *testing.T) {
	for _, cause := range []error{syscall.EIO, syscall.EROFS, syscall.ENOSPC, badger.ErrTxnTooBig} {
		t.Run(cause.Error(), func(t *testing.T) {
			h := defaultHooks()
			commit, fail := h.commit, false
			h.commit = func(txn *badger.Txn, at uint64) error {
				if fail {
					fail = false // the disk would work again: the fence must stay all the same
					return cause
				}
				return commit(txn, at)
			}
			dir := t.TempDir()
			s := mustOpenHooked(t, small(dir), h)
			mustPut(t, s, key("acknowledged"), blind("v"))
			if s.Fenced() != nil {
				t.Fatal(s.Fenced())
			}
			fail = true
			if o, err := put(s, key("failed"), blind("v")); !errors.Is(err, ErrFenced) || !errors.Is(err, cause) ||
				!o.Missing() {
				t.Errorf("the write: %v, %v", o, err)
			}
			checkFenced(t, s, cause.Error())
			mustClose(t, s)
			s = mustOpen(t, small(dir))
			mustPut(t, s, key("later"), blind("v"))
		})
	}
}

func TestUnknownFreeSpaceFences(t *testing.T) {
	h := defaultHooks()
	var fail atomic.Bool
	h.free = func(dir string) (int64, error) {
		if fail.Load() {
			return 0, syscall.EIO
		}
		return freeBytes(dir)
	}
	s := mustOpenHooked(t, small(t.TempDir()), h)
	mustPut(t, s, key("acknowledged"), blind("v"))
	fail.Store(true)
	checkFenced(t, s, syscall.EIO.Error())
	fail.Store(false)
}

func TestBadgersErrorsFence(t *testing.T) {
	s := mustOpen(t, small(t.TempDir()))
	mustPut(t, s, key("acknowledged"), blind("v"))
	for range 3 { // more than the channel holds must not block
		badgerLogger{s.log, s.reportFailure}.Errorf("error flushing memtable to disk: %v, retrying", syscall.EIO)
	}
	for s.Fenced() == nil {
		if _, err := put(s, key("k"), blind("v")); err != nil && !errors.Is(err, ErrFenced) {
			t.Fatal(err)
		}
	}
	checkFenced(t, s, "flushing memtable")
}

// A commit hangs. After the timeout every waiting operation is answered, and reads go on all the
// while. Close gives up after a time. When the commit comes back, nothing is answered a second
// time.
func TestHungCommitFences(t *testing.T) {
	for _, comesBack := range []bool{true, false} {
		t.Run(fmt.Sprint("comes back=", comesBack), func(t *testing.T) {
			dir := t.TempDir()
			synctest.Test(t, func(t *testing.T) {
				h := defaultHooks()
				commit := h.commit
				hang := make(chan struct{})
				var hanging atomic.Bool
				h.commit = func(txn *badger.Txn, at uint64) error {
					if hanging.Load() {
						<-hang
					}
					return commit(txn, at)
				}
				s := mustOpenHooked(t, small(dir), h)
				mustPut(t, s, key("acknowledged"), blind("v"))
				hanging.Store(true)
				answers := make(chan error, 10)
				submit := func(name string) {
					s.Put(Put{Key: key(name), Write: blind("v"),
						Done: func(_ vclock.Object, err error) { answers <- err }})
				}
				start := time.Now()
				submit("hanging")
				synctest.Wait()
				submit("waiting")
				time.Sleep(20 * time.Second)
				if got := values(mustGet(t, s, key("acknowledged"))); got != "v" {
					t.Errorf("a read beside the hanging commit: %q", got)
				}
				if len(answers) != 0 {
					t.Fatalf("answered after %v: %v", time.Since(start), <-answers)
				}
				for range 2 {
					if err := <-answers; !errors.Is(err, ErrFenced) {
						t.Errorf("got %v", err)
					}
				}
				if took := time.Since(start); took < 30*time.Second || took > 32*time.Second {
					t.Errorf("fenced after %v", took)
				}
				checkFenced(t, s, "has not completed after")
				if comesBack {
					close(hang)
					mustClose(t, s)
				} else {
					if err := s.Close(); err == nil || !strings.Contains(err.Error(), "is not responding") {
						t.Errorf("close: %v", err)
					}
					// Only so that the bubble can end; a real disk would keep these goroutines.
					close(hang)
					<-s.done
					s.db.Close()
				}
				synctest.Wait()
				if n := len(answers); n != 0 {
					t.Errorf("%d operations were answered twice", n)
				}
			})
		})
	}
}

// The store fails for another reason while a batch is being written. That batch ends well, and the open one fails.
func TestFailureBetweenTwoBatches(t *testing.T) {
	cfg := small(t.TempDir())
	f := newTraffic(t, cfg)
	held := place(f.before)
	f.put("first", key("k"), blind("v"))
	<-held.met
	f.put("second", key("k"), blind("w"))
	f.s.markFailed(syscall.EIO, false)
	held.verdict <- nil
	f.under.Wait()
	mustClose(t, f.s)
	slices.Sort(f.notes) // if it was in no batch yet, the second may be told first
	f.want("changed k", "durable", "first", "second: fenced")
	if got := values(mustGet(t, mustOpen(t, small(cfg.Dir)), key("k"))); got != "v" {
		t.Errorf("reads %q", got)
	}
}
