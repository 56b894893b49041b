// Package disk makes Badger's files durable, and advises the kernel on how they are read. It is
// used by the store, and by the bare Badger baseline of the benchmarks.
package disk

import (
	"fmt"
	"os"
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
