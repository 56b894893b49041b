package storagetest

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
)

const (
	logSuffix   = ".mem"
	pageBytes   = 4096
	sectorBytes = 512 // the unit that a disk writes atomically
	// folioPages is how many aligned pages may become dirty together after the kernel has read
	// ahead.
	folioPages = 4
	// maxCopyAttempts limits how often a copy is restarted because tables were created or deleted
	// during it.
	maxCopyAttempts = 100
)

// CrashCopy copies the database directory src, which this process has open, to dst in the state in
// which a power failure at this moment would leave it. dst is created if necessary, and must be
// empty. The same seed and state produce the same copy. The error wraps errors.ErrUnsupported if
// the kernel cannot report which pages are synced.
func CrashCopy(src, dst string, seed uint64) error {
	return copyConsistently(src, dst, func() error {
		random := rand.New(rand.NewPCG(seed, seed))
		// Get the dirty pages before reading the logs. Writes that are synced in between then count
		// as unsynced. That is harmless, because they were acknowledged after the caller recorded
		// its acknowledged writes.
		dirty, err := dirtyPages(src)
		if err != nil {
			return err
		}
		return copyFiles(src, dst, func(path string, log []byte) []byte { return applyPowerLoss(log, dirty[path], random) })
	})
}

// KillCopy is like CrashCopy, but simulates a killed process. The copy has everything that was
// written, whether or not it was synced. KillCopy works on every system.
func KillCopy(src, dst string) error {
	return copyConsistently(src, dst, func() error {
		return copyFiles(src, dst, func(_ string, log []byte) []byte { return log })
	})
}

// Unsynced returns how many bytes of the logs in src this process has written since their last
// sync, in whole pages.
func Unsynced(src string) (int64, error) {
	dirty, err := dirtyPages(src)
	if err != nil {
		return 0, err
	}
	pages := 0
	for path, n := range dirty {
		if strings.HasSuffix(path, logSuffix) {
			pages += n
		}
	}
	return int64(pages) * pageBytes, nil
}

// copyConsistently calls copy, and clears dst and retries until the files of src have not changed
// during the copy. Badger creates and deletes tables, and updates its manifest, at any time.
// copyConsistently creates dst if necessary, and fails after maxCopyAttempts.
func copyConsistently(src, dst string, copy func() error) error {
	if err := os.MkdirAll(dst, 0o755); err != nil {
		return err
	}
	for range maxCopyAttempts {
		before, err := fingerprintDir(src)
		if err == nil {
			err = copy()
		}
		after := ""
		if err == nil {
			after, err = fingerprintDir(src)
		}
		switch {
		case err == nil && after == before:
			return nil
		case err != nil && !errors.Is(err, fs.ErrNotExist):
			return err
		}
		if err := clearDir(dst); err != nil {
			return err
		}
	}
	return fmt.Errorf("copy %s: tables came and went at each of %d tries", src, maxCopyAttempts)
}

// copyFiles copies the files in src to dst, and passes the content of each write-ahead log through
// edit.
func copyFiles(src, dst string, edit func(path string, log []byte) []byte) error {
	entries, err := os.ReadDir(src)
	if err != nil {
		return err
	}
	for _, e := range entries {
		if e.IsDir() { // This is the quarantine directory, which Open does not read.
			continue
		}
		path := filepath.Join(src, e.Name())
		data, err := os.ReadFile(path)
		if err != nil {
			return err
		}
		size := len(data)
		if strings.HasSuffix(e.Name(), logSuffix) {
			data = edit(path, data)
		}
		data = bytes.TrimRight(data, "\x00") // Logs are sparse files, so keep their copies sparse.
		to := filepath.Join(dst, e.Name())
		if err := errors.Join(os.WriteFile(to, data, 0o644), os.Truncate(to, int64(size))); err != nil {
			return err
		}
	}
	return nil
}

// applyPowerLoss modifies log in place as a power failure could, and returns it. dirty is the
// number of unsynced pages at the end of the log's content.
func applyPowerLoss(log []byte, dirty int, random *rand.Rand) []byte {
	if len(log) < logHeaderBytes {
		return log
	}
	lastTxn, end := scanLog(log)
	if dirty == 0 {
		// Everything is synced, but the next batch may have started to reach the disk. Simulate an
		// incomplete transaction by appending a copy of the start of the log.
		torn := random.IntN(min(end, 2*pageBytes))
		if fits := (end+min(torn, end-logHeaderBytes, len(log)-end))/sectorBytes*sectorBytes - end; fits > 0 {
			copy(log[end:], log[logHeaderBytes:logHeaderBytes+fits])
		}
		return log
	}
	border := lastTxn
	last := (end + entryHeadBytes - 1) / pageBytes // Badger clears the header of the next entry, which may be in another page.
	if folios := last/folioPages - lastTxn/pageBytes/folioPages + 1; folios*folioPages < dirty {
		// The dirty pages may reach to the end of the last folio. The first dirty folio may begin with
		// data that was synced before, which a power failure cannot destroy.
		firstDirty := (last/folioPages+1)*folioPages - dirty
		border = min(lastTxn, max(logHeaderBytes, (firstDirty+folioPages)*pageBytes))
	}
	for at := border; at < len(log) && at < end+pageBytes; {
		next := min((at/pageBytes+1)*pageBytes, len(log))
		if random.IntN(2) == 0 {
			clear(log[at:next])
		}
		at = next
	}
	return log
}

// fingerprintDir returns the names and sizes of the files in dir. The result changes when the
// tables or the manifest change.
func fingerprintDir(dir string) (string, error) {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return "", err
	}
	var text strings.Builder
	for _, e := range entries {
		info, err := e.Info()
		if err != nil {
			return "", err
		}
		fmt.Fprintln(&text, e.Name(), info.Size())
	}
	return text.String(), nil
}

// clearDir removes all files in dir.
func clearDir(dir string) error {
	entries, err := os.ReadDir(dir)
	for _, e := range entries {
		err = errors.Join(err, os.Remove(filepath.Join(dir, e.Name())))
	}
	return err
}
