package datadir

import (
	"errors"
	"os"

	"golang.org/x/sys/unix"
)

// allocate gives a range of the file real blocks on the disk.
func allocate(f *os.File, from, to int64) error {
	err := unix.Fallocate(int(f.Fd()), 0, from, to-from)
	if errors.Is(err, unix.EOPNOTSUPP) || errors.Is(err, unix.EINTR) {
		return writeZeros(f, from, to)
	}
	return err
}
