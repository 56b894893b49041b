//go:build !linux

package disk

import "os"

// OwnSync is false, so Badger syncs its logs itself. POSIX guarantees a sync of mapped writes only
// through the mapping.
const OwnSync = false

func syncData(f *os.File) error { return f.Sync() }

// NoReadAhead does nothing on systems other than Linux.
func NoReadAhead(string, string) error { return nil }
