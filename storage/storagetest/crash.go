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
	// A folio is a group of pages that become dirty together. Its size is a power of two, and it is
	// aligned to that size. The kernel's read-ahead starts a file with small folios, and then
	// increases their size.
	maxFolioPages      = 512
	maxFirstFolioPages = 4 // of the folio at the start of a file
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
		if err := copyFiles(src, dst, func(path string, log []byte) []byte { return applyPowerLoss(log, dirty[path], random) }); err != nil {
			return err
		}
		return copyBlobs(src, dst, func(path string, data []byte) ([]byte, error) {
			if isDirty, err := isUnsyncedBlob(src, path); err != nil || !isDirty {
				return data, err
			}
			return cutAtRandomPage(data, random), nil
		})
	})
}

// KillCopy is like CrashCopy, but simulates a killed process. The copy has everything that was
// written, whether or not it was synced. KillCopy works on every system.
func KillCopy(src, dst string) error {
	return copyConsistently(src, dst, func() error {
		if err := copyFiles(src, dst, func(_ string, log []byte) []byte { return log }); err != nil {
			return err
		}
		return copyBlobs(src, dst, func(_ string, data []byte) ([]byte, error) { return data, nil })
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
		if e.IsDir() { // Open does not read the quarantine directory, and copyBlobs copies the blob files.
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
		data = trimZeros(data) // Logs are sparse files, so keep their copies sparse.
		to := filepath.Join(dst, e.Name())
		if err := errors.Join(os.WriteFile(to, data, 0o644), os.Truncate(to, int64(size))); err != nil {
			return err
		}
	}
	return nil
}

// trimZeros returns data without its trailing zeros. It compares whole pages first, because a log
// may end with megabytes of zeros.
func trimZeros(data []byte) []byte {
	var emptyPage [pageBytes]byte
	for bytes.HasSuffix(data, emptyPage[:]) {
		data = data[:len(data)-pageBytes]
	}
	return bytes.TrimRight(data, "\x00")
}

// isUnsyncedBlob reports whether the store that has dir open has written the blob file at path without syncing it. An older
// file counts as synced even if it has dirty pages, because dir may itself be a recent copy.
func isUnsyncedBlob(dir, path string) (bool, error) {
	opened, err := os.Stat(filepath.Join(dir, "OPEN"))
	if errors.Is(err, fs.ErrNotExist) { // The store has not finished opening, has halted, or is closing.
		return false, nil
	} else if err != nil {
		return false, err
	}
	file, err := os.Stat(path)
	if err != nil || !file.ModTime().After(opened.ModTime()) {
		return false, err
	}
	return hasDirtyPages(path)
}

// listBlobs returns the paths of the blob files in the database directory dir.
func listBlobs(dir string) ([]string, error) {
	paths, err := fs.Glob(os.DirFS(dir), "blobs/*/*")
	for i := range paths {
		paths[i] = filepath.Join(dir, paths[i])
	}
	return paths, err
}

// copyBlobs copies the blob files of src to dst, and passes the content of each through edit.
func copyBlobs(src, dst string, edit func(path string, data []byte) ([]byte, error)) error {
	paths, err := listBlobs(src)
	if err != nil {
		return err
	}
	if _, err := os.Stat(filepath.Join(src, "blobs")); err == nil {
		if err := os.MkdirAll(filepath.Join(dst, "blobs"), 0o755); err != nil {
			return err
		}
	}
	for _, path := range paths {
		data, err := os.ReadFile(path)
		if err == nil {
			data, err = edit(path, data)
		}
		if err != nil {
			return err
		}
		to := filepath.Join(dst, "blobs", filepath.Base(filepath.Dir(path)), filepath.Base(path))
		if err := errors.Join(os.MkdirAll(filepath.Dir(to), 0o755), os.WriteFile(to, data, 0o644)); err != nil {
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
		// Everything is synced, but the next batch may have started to reach the disk.
		torn := random.IntN(min(end, 2*pageBytes))
		next := incompleteTransaction(log[logHeaderBytes:end], torn)
		if fits := (end+min(len(next), len(log)-end))/sectorBytes*sectorBytes - end; fits > 0 {
			copy(log[end:], next[:fits])
		}
		return log
	}
	lastPage := (end + entryHeadBytes - 1) / pageBytes // Badger clears the header of the next entry, which may be in another page.
	border := min(lastTxn, firstUnsyncedPage(lastPage, dirty)*pageBytes)
	return dropRandomPages(log, border, end, random)
}

// dropRandomPages clears about half of the pages of log between border and end, and returns log.
func dropRandomPages(log []byte, border, end int, random *rand.Rand) []byte {
	for at := border; at < len(log) && at < end+pageBytes; {
		next := min((at/pageBytes+1)*pageBytes, len(log))
		if random.IntN(2) == 0 {
			clear(log[at:next])
		}
		at = next
	}
	return log
}

// cutAtRandomPage returns what a power failure leaves of an unsynced blob file.
func cutAtRandomPage(data []byte, random *rand.Rand) []byte {
	return data[:random.IntN(len(data)+1)/pageBytes*pageBytes]
}

// firstUnsyncedPage returns a page from which on a log certainly has no synced data. lastPage is the
// last page that was written, and dirty is the number of dirty pages.
//
// The first dirty folio may hold synced data up to its end, and the last one may extend beyond
// lastPage. The kernel does not report their sizes, so the result must hold for all possible sizes.
func firstUnsyncedPage(lastPage, dirty int) int {
	page := 0
	for lastFolio := 1; lastFolio <= min(dirty, maxFolioPages); lastFolio *= 2 {
		start := (lastPage/lastFolio+1)*lastFolio - dirty
		if start < 0 {
			continue
		}
		firstFolio := start & -start // the largest size to which start is aligned
		if start == 0 {
			firstFolio = maxFirstFolioPages
		}
		page = max(page, start+min(firstFolio, dirty))
	}
	if page == 0 { // No size explains the dirty pages, so their number says nothing.
		return lastPage + 1
	}
	return page
}

// fingerprintDir returns the names and sizes of the files in dir. The result changes when the
// tables, the manifest or the set of blob files change.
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
	blobs, err := listBlobs(dir)
	return fmt.Sprint(text.String(), blobs), err
}

// clearDir removes all files in dir.
func clearDir(dir string) error {
	entries, err := os.ReadDir(dir)
	for _, e := range entries {
		err = errors.Join(err, os.RemoveAll(filepath.Join(dir, e.Name())))
	}
	return err
}
