package disk

import (
	"errors"
	"os"

	"golang.org/x/sys/unix"
)

const flushStepBytes = 256 << 10

// FlushInSteps sends the first size bytes of a file to the disk, one part after the other. A concurrent commit then waits in the
// disk's queue for one part, and not for the whole file. Only a later sync makes the file durable, and that sync does not
// report an error again that FlushInSteps has returned.
func FlushInSteps(f *os.File, size int64) error {
	for offset := int64(0); offset < size; offset += flushStepBytes {
		err := unix.SyncFileRange(int(f.Fd()), offset, flushStepBytes, unix.SYNC_FILE_RANGE_WRITE_AND_WAIT)
		switch {
		case isFlushSkipped(err):
			return nil // The sync writes the rest.
		case err != nil:
			return os.NewSyscallError("sync_file_range", err)
		}
	}
	return nil
}

// isFlushSkipped reports whether an error of sync_file_range says nothing about the disk. For example,
// a sandbox may forbid the call, or a file system may reject its flags.
func isFlushSkipped(err error) bool {
	isRefused := errors.Is(err, errors.ErrUnsupported) || errors.Is(err, unix.EPERM) || errors.Is(err, unix.EINVAL)
	return isRefused || errors.Is(err, unix.EINTR)
}
