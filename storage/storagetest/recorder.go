package storagetest

import (
	"errors"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"golang.org/x/sys/unix"

	"cartwheel/internal/base/fsync"
)

// SyncRecorder knows which data the stores of this process have synced. Its power failures are
// repeatable, because they do not depend on when the kernel writes pages back.
//
// A log is identified by its header, and a blob file by its name. Both contain a random number,
// and stay the same when a directory is renamed or copied.
type SyncRecorder struct {
	mu         sync.Mutex
	syncedEnds map[logHeader]int
	isSynced   map[string]bool // for files other than logs
}

type logHeader [logHeaderBytes]byte

// RecordSyncs records all syncs until the test ends. The test must not be parallel, and must
// create its stores afterwards.
func RecordSyncs(t testing.TB) *SyncRecorder {
	r := &SyncRecorder{syncedEnds: map[logHeader]int{}, isSynced: map[string]bool{}}

	t.Cleanup(fsync.Observe(func(f *os.File) error {
		if err := r.record(f); err != nil {
			t.Errorf("record the sync of %s: %v", f.Name(), err)
		}
		return nil
	}))
	return r
}

func (r *SyncRecorder) record(f *os.File) error {
	r.mu.Lock()
	defer r.mu.Unlock()

	if strings.HasSuffix(f.Name(), logSuffix) {
		return r.recordLogLocked(f)
	}
	r.isSynced[filepath.Base(f.Name())] = true
	return nil
}

// recordLogLocked notes where the entries of a log end. A log is append-only, so the search starts
// at the previous end.
func (r *SyncRecorder) recordLogLocked(f *os.File) error {
	info, err := f.Stat()
	if err != nil {
		return err
	}
	if info.Size() < logHeaderBytes {
		return nil // Badger is creating or deleting this log, which has no entries.
	}

	log, err := unix.Mmap(int(f.Fd()), 0, int(info.Size()), unix.PROT_READ, unix.MAP_SHARED)
	if err != nil {
		return err
	}
	// Read-ahead would make later syncs slower; see disk.ReadAhead.
	adviceErr := unix.Madvise(log, unix.MADV_RANDOM)

	end := r.syncedEndLocked(log)
	for end < len(log) {
		length, _ := scanEntry(log[end:])
		if length == 0 {
			break
		}
		end += length
	}
	r.syncedEnds[logHeader(log)] = end

	return errors.Join(adviceErr, unix.Munmap(log))
}

func (r *SyncRecorder) syncedEndLocked(log []byte) int {
	return max(logHeaderBytes, r.syncedEnds[logHeader(log)])
}

// CrashCopy is like the function [CrashCopy], but may lose any data after the last recorded sync.
// It works on every file system.
func (r *SyncRecorder) CrashCopy(src, dst string, seed uint64) error {
	r.mu.Lock()
	defer r.mu.Unlock()

	return copyConsistently(src, dst, func() error {
		random := rand.New(rand.NewPCG(seed, seed))
		err := copyFiles(src, dst, func(_ string, log []byte) []byte {
			return r.loseUnsyncedLocked(log, random)
		})
		if err != nil {
			return err
		}

		return copyBlobs(src, dst, func(path string, data []byte) ([]byte, error) {
			if r.isSynced[filepath.Base(path)] {
				return data, nil
			}
			return cutAtRandomPage(data, random), nil
		})
	})
}

// loseUnsyncedLocked modifies log in place as a power failure could, and returns it.
func (r *SyncRecorder) loseUnsyncedLocked(log []byte, random *rand.Rand) []byte {
	if len(log) < logHeaderBytes {
		return log
	}

	synced := r.syncedEndLocked(log)
	_, end := scanLog(log)
	if synced >= end {
		return applyPowerLoss(log, 0, random)
	}
	return dropRandomPages(log, synced, end, random)
}
