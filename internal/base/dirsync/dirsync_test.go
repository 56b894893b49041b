package dirsync

import (
	"io/fs"
	"syscall"
	"testing"
)

type failingDir syscall.Errno

func (d failingDir) Sync() error {
	return &fs.PathError{Op: "sync", Path: "dir", Err: syscall.Errno(d)}
}

func TestOnlyMissingSupportIsIgnored(t *testing.T) {
	for errno, ignored := range map[syscall.Errno]bool{
		syscall.EINVAL: true, syscall.EBADF: true, syscall.ENOTSUP: true, syscall.ENOSYS: true,
		syscall.EIO: false, syscall.ENOSPC: false, syscall.EDQUOT: false, syscall.EROFS: false,
	} {
		if err := IfSupported(failingDir(errno)); (err == nil) != ignored {
			t.Errorf("%v: got %v", errno, err)
		}
	}
}
