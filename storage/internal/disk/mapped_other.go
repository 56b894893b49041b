//go:build !linux

package disk

import (
	"os"
	"syscall"
)

// OwnSync is false, so Badger syncs its logs itself. POSIX guarantees a sync of mapped writes only
// through the mapping.
const OwnSync = false

// SyncData makes a file's content durable.
func SyncData(f *os.File) error { return f.Sync() }

// NoReadAhead does nothing on systems other than Linux.
func NoReadAhead(string, string) error { return nil }

// Evict does nothing on systems other than Linux.
func Evict(*os.File) error { return nil }

const errCorruptFileSystem = syscall.EIO
