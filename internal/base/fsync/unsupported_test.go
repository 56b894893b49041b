package fsync

import (
	"io/fs"
	"os"
	"syscall"
	"testing"
)

func TestOnlyMissingSupportIsIgnored(t *testing.T) {
	for errno, ignored := range map[syscall.Errno]bool{
		syscall.EINVAL: true, syscall.EBADF: true, syscall.ENOTSUP: true, syscall.ENOSYS: true,
		syscall.EIO: false, syscall.ENOSPC: false, syscall.EDQUOT: false, syscall.EROFS: false,
	} {
		t.Cleanup(Observe(func(*os.File) error { return &fs.PathError{Op: "sync", Path: "dir", Err: errno} }))
		if err := IfSupported(nil); (err == nil) != ignored {
			t.Errorf("%v: got %v", errno, err)
		}
	}
}
