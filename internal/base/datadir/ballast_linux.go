package datadir

import (
	"errors"
	"os"

	"golang.org/x/sys/unix"
)

// allocate allocates disk blocks for the byte range [from, to) of a file.
func allocate(f *os.File, from, to int64) error {
	for ; from < to; from += ballastChunkBytes {
		err := unix.Fallocate(int(f.Fd()), 0, from, min(ballastChunkBytes, to-from))
		if errors.Is(err, errors.ErrUnsupported) || errors.Is(err, unix.EINTR) {
			return writeRandom(f, from, to)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// commitFreedSpace makes the space that a truncation released available for new writes. Btrfs does
// so only when it commits its transaction, which can take 30 s and which fsync does not force.
func commitFreedSpace(path string) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer f.Close()
	var st unix.Statfs_t
	if err := unix.Fstatfs(int(f.Fd()), &st); err != nil || uint32(st.Type) != unix.BTRFS_SUPER_MAGIC {
		return err
	}
	return unix.Syncfs(int(f.Fd()))
}
