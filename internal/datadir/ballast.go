package datadir

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
)

// ballastFile holds no data. It occupies disk space that the node can fall back on when another program has
// filled the disk.
const ballastFile = "ballast"

const (
	// ballastPiece is how much is allocated at once. Btrfs frees an extent only when the file uses no part of it.
	ballastPiece = 128 << 10
	// ballastSlack is released in addition to the requested bytes. It covers a piece that stays partly in use, and
	// the file system's own structures: XFS needs up to about 256 KiB to create a file.
	ballastSlack = 512 << 10
)

// FillBallast grows the ballast file to size bytes, and creates it if needed. It does nothing if the file is
// that large already.
func (d *Dir) FillBallast(size int64) (err error) {
	d.ballast.Lock()
	defer d.ballast.Unlock()
	f, err := os.OpenFile(filepath.Join(d.path, ballastFile), os.O_CREATE|os.O_WRONLY, 0o600)
	if err != nil {
		return fmt.Errorf("open the ballast file: %w", err)
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	info, err := f.Stat()
	if err == nil && info.Size() < size {
		err = allocate(f, info.Size(), size)
	}
	if err != nil {
		return fmt.Errorf("fill the ballast file: %w", err)
	}
	return nil
}

// ReleaseBallast shrinks the ballast file by at least n bytes, or to nothing if it is smaller. A missing file is
// no error: the caller finds out that the disk is still full.
func (d *Dir) ReleaseBallast(n int64) error {
	d.ballast.Lock()
	defer d.ballast.Unlock()
	path := filepath.Join(d.path, ballastFile)
	info, err := os.Stat(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err == nil && info.Size() > 0 {
		if err = os.Truncate(path, max(0, info.Size()-n-ballastSlack)); err == nil {
			err = commitFreedSpace(path)
		}
	}
	if err != nil {
		return fmt.Errorf("shrink the ballast file: %w", err)
	}
	return nil
}

// withBallast runs write, which needs n bytes. If the disk is full, it releases them from the ballast and runs
// write once more.
func (d *Dir) withBallast(n int, write func() error) error {
	err := write()
	if !errors.Is(err, syscall.ENOSPC) {
		return err
	}
	if released := d.ReleaseBallast(int64(n)); released != nil {
		return errors.Join(err, released)
	}
	return write()
}

// writeZeros allocates a range of a file on systems that have no faster way.
func writeZeros(f *os.File, from, to int64) error {
	zeros := make([]byte, 256<<10)
	for ; from < to; from += int64(len(zeros)) {
		if _, err := f.WriteAt(zeros[:min(int64(len(zeros)), to-from)], from); err != nil {
			return err
		}
	}
	return nil
}
