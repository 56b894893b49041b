// Package disk makes Badger's files durable and tells the kernel how they are read. The store uses it, and so does the bare
// Badger that benchmarks compare the store with.
package disk

import (
	"fmt"
	"os"
)

// How the names of Badger's files end.
const (
	LogSuffix      = ".mem" // write-ahead logs, one per memtable: 00001.mem, 00002.mem, ...
	TableSuffix    = ".sst"
	ValueLogSuffix = ".vlog" // Badger makes them, but never fills them here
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
