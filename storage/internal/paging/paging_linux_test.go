package paging

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func createFile(t *testing.T) *os.File {
	file, err := os.Create(filepath.Join(t.TempDir(), "file"))
	must(t, err)
	t.Cleanup(func() { must(t, file.Close()) })
	return file
}

// A read stops at the end of a truncated file as it does at a bad sector.
func TestLoadReturnsTheFailedOffset(t *testing.T) {
	const size, readable = 1 << 20, 320 << 10
	file := createFile(t)
	must(t, file.Truncate(size))
	data, err := unix.Mmap(int(file.Fd()), 0, size, unix.PROT_READ, unix.MAP_SHARED)
	must(t, err)
	defer unix.Munmap(data)

	disk := NewDisk(1, 1)
	mapping := disk.NewMapping(file, data)
	for range 2 { // The second load remembers the pages.
		if failedAt, ok := mapping.Load(0, 2*size); !ok {
			t.Fatalf("the load of an intact file failed at %d", failedAt)
		}
	}

	must(t, file.Truncate(readable))
	disk.ForgetPages()
	for _, offset := range []int{0, readable - 1, readable + 1} {
		if failedAt, ok := mapping.Load(offset, size); ok || failedAt != max(offset, readable) {
			t.Errorf("the load from %d returned %d, %v", offset, failedAt, ok)
		}
	}
}

func TestRefusedReadIsNoDiskFault(t *testing.T) {
	const invalidDescriptor = 1 << 30
	if _, ok := NewDisk(1, 1).read(invalidDescriptor, 0, 1); !ok {
		t.Error("an error that does not come from the disk has failed a load")
	}
}

func TestCachedOpenWorksInAPinnedDirectory(t *testing.T) {
	// A concurrent mount or rename anywhere on the machine can fail an attempt.
	open := func(path string) (err error) {
		for range 1000 {
			var fd int
			if fd, err = openCached(path); err == nil {
				return unix.Close(fd)
			}
		}
		return err
	}

	path := createFile(t).Name()
	if err := open(path); err != nil {
		t.Skip("this system cannot open a file from its caches alone: ", err)
	}

	dir, err := os.Open(filepath.Dir(path))
	must(t, err)
	defer dir.Close()

	must(t, open(fmt.Sprintf("/proc/self/fd/%d/file", dir.Fd())))
}
