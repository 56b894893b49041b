package sector

import (
	cryptorand "crypto/rand"
	"errors"
	"io"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"syscall"

	"cartwheel/internal/base/fsync"
	"cartwheel/storage/internal/disk"
)

const (
	// controlReads is the number of other pages that one trial reads. If a twentieth of the disk
	// fails, all reads of requiredTrials trials succeed with a probability below 1 in 10,000.
	controlReads = 8
	// maxControlFiles limits how much of a directory is listed.
	maxControlFiles = 4096

	// One defect can cover several small files, or a block with 16 inodes. These limits say how many
	// failed files, and of what size, the trials of another file may ignore.
	maxExcusedFiles = 16
	maxExcusedBytes = 2 << 20

	// probePattern has the suffix of the temporary files that a start deletes.
	probePattern = "probe-*.new"
)

// restOfDiskWorks reports whether the disk serves other files than the one at path. It uses the
// same directory, because another directory may be on another disk.
func (t *Tracker) restOfDiskWorks(path string) bool {
	pages, err := t.chooseOtherPages(path)
	if err != nil {
		return false
	}

	// Two bad sectors must not block each other's trials.
	pages = slices.DeleteFunc(pages, t.hasFailed)
	for _, p := range pages {
		_, err := t.readPage(p)
		if disk.IsIOError(err) {
			t.addSuspect(p, err)
		}
		if err != nil && !errors.Is(err, fs.ErrNotExist) { // A compaction may have deleted the file.
			return false
		}
	}

	// A small store may have no other page. The probe comes last, because a write can make a file
	// system shut down while its disk fails.
	err = t.writeAndReadProbe(filepath.Dir(path))
	isFull := errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT)
	return err == nil || isFull && len(pages) > 0
}

// chooseOtherPages returns up to controlReads random pages of the other files in the
// directory of path.
func (t *Tracker) chooseOtherPages(path string) (pages []page, err error) {
	t.Threads.Enter()
	defer t.Threads.Leave()

	files, err := listOtherFiles(path)
	if err != nil || len(files) == 0 {
		return nil, err
	}

	excused := t.findExcusedFiles(filepath.Dir(path), files)
	files = slices.DeleteFunc(files, func(e fs.DirEntry) bool { return excused[e.Name()] })

	for range controlReads {
		other := filepath.Join(filepath.Dir(path), files[rand.IntN(len(files))].Name())
		info, err := os.Stat(other)
		switch {
		case errors.Is(err, fs.ErrNotExist):
		case disk.IsIOError(err):
			t.addSuspect(page{path: other}, err)
			return nil, err
		case err != nil:
			return nil, err
		case info.Size() > pageBytes: // A file system may keep a smaller file in its cached metadata.
			pages = append(pages, pageAt(other, rand.Int64N(info.Size())))
		}
	}
	return pages, nil
}

// findExcusedFiles returns the names of the small files that are known to fail, which would
// otherwise block each other's trials forever. It returns none if more than a quarter of the files
// have failed, because that looks like an outage.
func (t *Tracker) findExcusedFiles(dir string, files []fs.DirEntry) map[string]bool {
	failed := slices.DeleteFunc(slices.Clone(files), func(e fs.DirEntry) bool {
		return !t.hasFailedPage(filepath.Join(dir, e.Name()))
	})
	if len(failed) > min(maxExcusedFiles, len(files)/4) {
		return nil
	}

	excused := map[string]bool{}
	for _, e := range failed {
		info, err := e.Info()
		excused[e.Name()] = err != nil || info.Size() <= maxExcusedBytes
	}
	return excused
}

func listOtherFiles(path string) ([]fs.DirEntry, error) {
	dir, err := os.Open(filepath.Dir(path))
	if err != nil {
		return nil, err
	}
	defer dir.Close()

	entries, err := dir.ReadDir(maxControlFiles)
	if err != nil && !errors.Is(err, io.EOF) {
		return nil, err
	}

	return slices.DeleteFunc(entries, func(e fs.DirEntry) bool {
		// The holes of a sparse file are read without the disk.
		suffix := filepath.Ext(e.Name())
		isSparse := suffix == disk.LogSuffix || suffix == disk.ValueLogSuffix || e.Name() == "DISCARD"
		return isSparse || !e.Type().IsRegular() || e.Name() == filepath.Base(path)
	}), nil
}

// writeAndReadProbe writes a temporary file to the disk, and reads a page of it back.
func (t *Tracker) writeAndReadProbe(dir string) (err error) {
	t.Threads.Enter()
	defer t.Threads.Leave()

	f, err := os.CreateTemp(dir, probePattern)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, f.Close(), os.Remove(f.Name())) }()

	// Random bytes cannot be compressed into the file system's metadata.
	if _, err := io.CopyN(f, cryptorand.Reader, 2*pageBytes); err != nil {
		return err
	}
	if err := fsync.Data(f); err != nil {
		return err
	}
	if err := disk.Evict(f); err != nil {
		return err
	}

	_, err = t.readInGate(page{path: f.Name()}, pageBytes)
	return err
}
