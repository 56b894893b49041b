// Package dirsync syncs directories on file systems that may not support it, such as CIFS and some
// FUSE mounts. It distinguishes missing support from a failed sync. Without the sync, a power
// failure can lose the directory entries of new files.
package dirsync

import (
	"errors"
	"syscall"
)

// Unsupported reports whether an error from syncing a directory means that its file system has no such operation.
func Unsupported(err error) bool {
	return errors.Is(err, syscall.EINVAL) || errors.Is(err, syscall.EBADF) || errors.Is(err, errors.ErrUnsupported)
}

// IfSupported syncs an open directory, and returns nil if its file system cannot do that. It is for the files that
// commands write. A node must not use it for its data directory, because acknowledged writes depend on that sync.
func IfSupported(dir interface{ Sync() error }) error {
	if err := dir.Sync(); !Unsupported(err) {
		return err
	}
	return nil
}
