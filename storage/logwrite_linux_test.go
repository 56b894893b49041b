package storage

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/sys/unix"

	"cartwheel/storage/internal/lsm"
)

// openWithLogFault opens a store, and then calls fault before each write to a log.
func openWithLogFault(t *testing.T, fault func(size int, offset int64) error) *Store {
	var isOpen atomic.Bool
	defer isOpen.Store(true)

	h := defaultHooks()
	h.WriteLog = func(file *os.File, data []byte, offset int64) (int, error) {
		if isOpen.Load() {
			if err := fault(len(data), offset); err != nil {
				return 0, err
			}
		}
		return file.WriteAt(data, offset)
	}
	return mustOpenHooked(t, smallConfig(t.TempDir()), h)
}

// openAsIfKilled opens a copy of a running store.
func openAsIfKilled(t *testing.T, s *Store) *Store {
	return mustOpen(t, smallConfig(copyDir(t, s.cfg.Dir)))
}

func TestLogMappingIsNeverTouched(t *testing.T) {
	skipUnlessPatched(t, "log-write")
	s := mustOpen(t, smallConfig(t.TempDir()))
	mustPut(t, s, key("k"), blindWrite("v"))

	smaps, err := os.ReadFile("/proc/self/smaps")
	if err != nil {
		t.Skip("the kernel does not show its mappings: ", err)
	}
	mappings := strings.Split(string(smaps), s.cfg.Dir+"/")[1:]
	if len(mappings) != 3 {
		t.Fatalf("the store has %d mappings, want a log, a value log and DISCARD", len(mappings))
	}

	for _, mapping := range mappings {
		_, rest, _ := strings.Cut(mapping, "Rss:")
		if touched := strings.Fields(rest)[0]; touched != "0" {
			t.Errorf("%s KiB of %s have been touched", touched, strings.Fields(mapping)[0])
		}
	}
}

func TestCommitWritesWholePagesOnce(t *testing.T) {
	skipUnlessPatched(t, "log-write")
	synctest.Test(t, func(t *testing.T) {
		const puts = 50
		value := func(i int) string { return strings.Repeat("v", 1+5*i*i) }

		var writes atomic.Int64
		s := openWithLogFault(t, func(size int, offset int64) error {
			writes.Add(1)
			if size%os.Getpagesize() != 0 || int(offset)%os.Getpagesize() != 0 {
				t.Errorf("a commit has written %d bytes at offset %d", size, offset)
			}
			return nil
		})

		before := s.Stats().Transactions
		for i := range puts {
			mustPut(t, s, key(fmt.Sprint(i)), blindWrite(value(i)))
		}
		if commits := s.Stats().Transactions - before; writes.Load() != commits {
			t.Errorf("%d commits took %d writes", commits, writes.Load())
		}

		s = openAsIfKilled(t, s)
		for i := range puts {
			mustHaveValue(t, s, key(fmt.Sprint(i)), value(i))
		}
	})
}

func TestCommitWaitsForUnreadableLog(t *testing.T) {
	skipUnlessPatched(t, "log-write")
	synctest.Test(t, func(t *testing.T) {
		var hasRecovered atomic.Bool
		s := openWithLogFault(t, func(int, int64) error {
			if hasRecovered.Load() {
				return nil
			}
			time.Sleep(5 * time.Second)
			return syscall.EIO
		})
		if _, err := put(s, key("late"), blindWrite("v")); !errors.Is(err, ErrHung) {
			t.Errorf("the write returned %v", err)
		}

		hasRecovered.Store(true)
		time.Sleep(10 * time.Second)
		mustPut(t, s, key("next"), blindWrite("v"))

		s = openAsIfKilled(t, s)
		mustHaveValue(t, s, key("late"), "v")
		mustHaveValue(t, s, key("next"), "v")
		if s.stats.corrupt.Load() > 0 || s.db.HasQuarantinedFiles() {
			t.Error("the store has reported a loss")
		}
	})
}

func TestFailedLogWriteFailsTheStore(t *testing.T) {
	skipUnlessPatched(t, "log-write")
	synctest.Test(t, func(t *testing.T) {
		var isFull atomic.Bool
		s := openWithLogFault(t, func(int, int64) error {
			if isFull.Load() {
				return syscall.ENOSPC
			}
			return nil
		})
		mustPut(t, s, key("k"), blindWrite("old"))

		isFull.Store(true)
		_, err := put(s, key("k"), replacingWrite("new"))
		synctest.Wait()
		if err == nil || s.Failed() == nil {
			t.Errorf("the write returned %v, and the store's failure is %v", err, s.Failed())
		}

		s.cache.clear()
		mustHaveValue(t, s, key("k"), "old")
		mustHaveValue(t, openAsIfKilled(t, s), key("k"), "old")
	})
}

// A commit rewrites the page that has the end of the previous commit.
func TestShortLogWriteKeepsEarlierCommits(t *testing.T) {
	skipUnlessPatched(t, "log-write")
	synctest.Test(t, func(t *testing.T) {
		var isFull atomic.Bool
		h := defaultHooks()
		h.WriteLog = func(file *os.File, data []byte, offset int64) (int, error) {
			if !isFull.Load() {
				return file.WriteAt(data, offset)
			}
			n, err := file.WriteAt(data[:os.Getpagesize()], offset)
			return n, errors.Join(err, syscall.ENOSPC)
		}
		s := mustOpenHooked(t, smallConfig(t.TempDir()), h)
		mustPut(t, s, key("k"), blindWrite("v"))

		isFull.Store(true)
		_, tornErr := put(s, key("torn"), blindWrite(strings.Repeat("v", 12<<10)))
		isFull.Store(false)
		_, nextErr := put(s, key("next"), blindWrite("v"))
		if tornErr == nil || nextErr == nil {
			t.Errorf("the torn write returned %v, and the next write returned %v", tornErr, nextErr)
		}

		afterKill := openAsIfKilled(t, s)
		mustClose(t, s)
		afterClose := mustOpen(t, smallConfig(s.cfg.Dir))
		for _, restarted := range []*Store{afterKill, afterClose} {
			mustHaveValue(t, restarted, key("k"), "v")
			if restarted.stats.corrupt.Load() > 0 {
				t.Error("the store has reported a loss")
			}
		}
	})
}

// This test uses real time, because virtual time stands still while a goroutine waits for a mutex.
func TestReadsContinueWhileLogCreationHangs(t *testing.T) {
	skipUnlessPatched(t, "log-lock")
	var hangs, isWaiting atomic.Bool
	resume := make(chan struct{})
	s := openWithLogFault(t, func(int, int64) error {
		if hangs.Load() {
			isWaiting.Store(true)
			<-resume
		}
		return nil
	})
	mustPut(t, s, key("k"), blindWrite("v"))
	s.cache.clear()

	var requests sync.WaitGroup
	defer requests.Wait()
	defer close(resume)

	any(s.hooks.DB).(lsm.PatchedDB).FlushSoon()
	hangs.Store(true)
	requests.Go(func() { _, _ = put(s, key("late"), blindWrite("v")) }) // A slow machine may report the hang.
	await(t, "the creation of a log", isWaiting.Load)

	var hasRead atomic.Bool
	requests.Go(func() {
		o, err := s.Get(key("k"))
		hasRead.Store(err == nil && values(o) == "v")
	})
	await(t, "a read from the memtable", hasRead.Load)
}

func TestMappedFilesHaveNoAccessTime(t *testing.T) {
	skipUnlessPatched(t, "access-time")
	flags, err := unix.FcntlInt(createTable(t, 1).Fd.Fd(), unix.F_GETFL, 0)
	if err != nil || flags&unix.O_NOATIME == 0 {
		t.Errorf("a new table has the flags %#x: %v", flags, err)
	}
}
