// Package disk makes the store's files durable, and advises the kernel on how they are read. It is
// used by the store, and by the bare Badger baseline of the benchmarks.
package disk

import (
	"errors"
	"fmt"
	"hash/fnv"
	"io/fs"
	"os"
	"slices"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"
)

// These are the suffixes of Badger's file names.
const (
	LogSuffix      = ".mem" // write-ahead logs, one per memtable: 00001.mem, 00002.mem, ...
	TableSuffix    = ".sst"
	ValueLogSuffix = ".vlog" // value logs, which Badger creates but which stay empty
)

// IsMissing reports whether an error from opening or reading a file shows that there is no such file.
func IsMissing(err error) bool {
	return isAny(err, syscall.ENOENT, syscall.ENOTDIR, syscall.EISDIR)
}

// IsIOError reports whether a disk, its connection or its file system has failed. Such an error
// says nothing about the data (see package sector). Direct I/O passes on the block layer's own codes.
func IsIOError(err error) bool {
	return isAny(err, systemIOErrors...) || isAny(err, syscall.EIO, syscall.EBADMSG, syscall.ENODATA, syscall.EILSEQ,
		syscall.ETIMEDOUT, syscall.ENOLINK, syscall.ENODEV, syscall.ENOTCONN, syscall.ESTALE)
}

func isAny(err error, codes ...syscall.Errno) bool {
	code, ok := errors.AsType[syscall.Errno](err)
	return ok && slices.Contains(codes, code)
}

// Inodes counts the inodes of a file system. Total is 0 if their number is not fixed, as in Btrfs.
type Inodes struct{ Free, Total uint64 }

// FreeSpace returns how many bytes an unprivileged process can still write to the file system of
// dir, and the inodes of that file system. It makes one system call, because every commit needs it.
func FreeSpace(dir string) (bytes int64, inodes Inodes, err error) {
	st, err := statFileSystem(dir)
	if err != nil {
		return 0, Inodes{}, err
	}
	return int64(st.Bavail) * blockBytes(&st), Inodes{Free: uint64(st.Ffree), Total: st.Files}, nil
}

// FreeBytes returns the bytes of FreeSpace.
func FreeBytes(dir string) (int64, error) {
	bytes, _, err := FreeSpace(dir)
	return bytes, err
}

func statFileSystem(dir string) (unix.Statfs_t, error) {
	var st unix.Statfs_t
	err := unix.Statfs(dir, &st)
	for err == unix.EINTR { // Calls to network and FUSE file systems can be interrupted.
		err = unix.Statfs(dir, &st)
	}
	return st, err
}

// FileSizes returns the sizes of the files in dir whose names have the suffix.
func FileSizes(dir, suffix string) (sizes []int64, err error) {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return nil, fmt.Errorf("read database directory: %w", err)
	}
	for _, e := range entries {
		if !strings.HasSuffix(e.Name(), suffix) {
			continue
		}
		if info, err := e.Info(); err == nil {
			sizes = append(sizes, info.Size())
		} else if !errors.Is(err, fs.ErrNotExist) { // A compaction may just have deleted the file.
			return nil, fmt.Errorf("read database directory: %w", err)
		}
	}
	return sizes, nil
}

// HashTableList returns a hash of the names and sizes of the tables in dir, whose database must be
// closed.
func HashTableList(dir string) (uint64, error) {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return 0, fmt.Errorf("read database directory: %w", err)
	}

	hash := fnv.New64a()
	for _, e := range entries {
		if !strings.HasSuffix(e.Name(), TableSuffix) {
			continue
		}
		info, err := e.Info()
		if err != nil {
			return 0, fmt.Errorf("read database directory: %w", err)
		}
		fmt.Fprintln(hash, e.Name(), info.Size())
	}
	return hash.Sum64(), nil
}
