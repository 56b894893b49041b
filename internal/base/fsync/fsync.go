// Package fsync makes files and directories durable. The store, the metadata, the quarantine and
// backups make all their own syncs through this package, so that tests can [Observe] them.
package fsync

import (
	"cmp"
	"fmt"
	"os"
	"sync/atomic"
)

var observer atomic.Pointer[func(*os.File) error]

// Observe passes each file or directory to before when its sync is about to start, until stop is
// called. If before returns an error, the sync fails with that error. A process has one observer
// at a time, so Observe is only for tests that are not parallel.
func Observe(before func(*os.File) error) (stop func()) {
	previous := observer.Swap(&before)
	return func() { observer.Store(previous) }
}

func notify(f *os.File) error {
	if before := observer.Load(); before != nil {
		return (*before)(f)
	}
	return nil
}

// File makes the content of an open file, or the entries of an open directory, durable. The name
// of a new file is durable only after a sync of its directory.
func File(f *os.File) error {
	if err := notify(f); err != nil {
		return err
	}
	return f.Sync()
}

// Data is like [File], but may omit metadata that is not needed to read the file, such as its
// modification time.
func Data(f *os.File) error {
	if err := notify(f); err != nil {
		return err
	}
	return syncData(f)
}

// Path is like [File] for a file or directory that is not open. Its errors include the path.
func Path(path string) error {
	f, err := os.Open(path)
	if err != nil {
		return fmt.Errorf("sync: %w", err)
	}
	return cmp.Or(File(f), f.Close())
}
