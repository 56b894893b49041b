package fsync

import (
	"errors"
	"os"
	"syscall"
)

// Unsupported reports whether an error from syncing a directory means that its file system has no such operation.
// CIFS and some FUSE mounts lack it, so a power failure can lose the names of new files there.
func Unsupported(err error) bool {
	return errors.Is(err, syscall.EINVAL) || errors.Is(err, syscall.EBADF) || errors.Is(err, errors.ErrUnsupported)
}

// IfSupported syncs an open directory, and returns nil if its file system cannot do that. It is for the files that
// commands write. A node must not use it for its data directory, because acknowledged writes depend on that sync.
func IfSupported(dir *os.File) error {
	if err := File(dir); !Unsupported(err) {
		return err
	}
	return nil
}
