package engine

import (
	"os"
	"path/filepath"
	_ "unsafe" // for go:linkname

	"cartwheel/internal/base/fsync"
)

// A flush syncs its table and the MANIFEST, and then deletes its log. Without a sync of the directory,
// a power failure could lose the name of the table, and with it all commits of that log.

// SyncDirectory is called by the patched Badger before it lists a flushed table in the MANIFEST.
func (b badgerEvents) SyncDirectory() error { return fsync.Path(b.e.Dir) }

// syncManifest is the function with which Badger syncs the MANIFEST. It is the only hook of an unpatched
// Badger between the creation of a flushed table and the deletion of its log.
//
//go:linkname syncManifest github.com/dgraph-io/badger/v4.syncFunc
var syncManifest func(*os.File) error

// An unpatched Badger has already written the MANIFEST when it calls the hook. If the kernel stores
// that write first and the power fails, the next start reports a missing table, but the log has its records.
func init() {
	if Patched() {
		return
	}

	syncFile := syncManifest
	syncManifest = func(manifest *os.File) error {
		if err := fsync.Path(filepath.Dir(manifest.Name())); err != nil {
			return err
		}
		return syncFile(manifest)
	}
}
