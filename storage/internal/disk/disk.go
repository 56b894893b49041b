// Package disk makes the store's files durable, and advises the kernel on how they are read. It is
// used by the store, and by the bare Badger baseline of the benchmarks.
package disk

import (
	"errors"
	"fmt"
	"os"
	"syscall"
)

// These are the suffixes of Badger's file names.
const (
	LogSuffix      = ".mem" // write-ahead logs, one per memtable: 00001.mem, 00002.mem, ...
	TableSuffix    = ".sst"
	ValueLogSuffix = ".vlog" // value logs, which Badger creates but which stay empty
)

// Sync makes a file's content or a directory's entries durable.
func Sync(path string) error {
	f, err := os.Open(path)
	if err != nil {
		return fmt.Errorf("sync: %w", err)
	}
	err = f.Sync()
	if closeErr := f.Close(); err == nil {
		err = closeErr
	}
	if err != nil {
		return fmt.Errorf("sync %s: %w", path, err)
	}
	return nil
}

// IsDataLoss reports whether an error from opening or reading a file shows that the file is missing or that the disk
// cannot read it.
func IsDataLoss(err error) bool {
	for _, loss := range []error{syscall.ENOENT, syscall.ENOTDIR, syscall.EISDIR, syscall.EIO, syscall.EBADMSG, errCorruptFileSystem} {
		if errors.Is(err, loss) {
			return true
		}
	}
	return false
}
