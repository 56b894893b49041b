package diskwait

import (
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"testing/synctest"
	"time"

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

// mapCachedFile returns the Mapping of a new file whose pages are in memory.
func mapCachedFile(t *testing.T, size int) *Mapping {
	file := createFile(t)
	_, err := file.Write(make([]byte, size))
	must(t, err)

	data, err := unix.Mmap(int(file.Fd()), 0, size, unix.PROT_READ, unix.MAP_SHARED)
	must(t, err)
	t.Cleanup(func() { must(t, unix.Munmap(data)) })

	return NewDisk(1, 1).NewMapping(file, data)
}

// In this test and the next, a truncation takes the place of an eviction.
func TestSlowLoadNoticesTheLossOfItsEarlierPages(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const size, readable, kept = 192 << 10, 128 << 10, 64 << 10
		m := mapCachedFile(t, size)
		must(t, m.file.Truncate(readable))

		m.disk.readAt = func(fd uintptr, buffer []byte, offset int64) (int, error) {
			n, err := readBlocking(fd, buffer, offset)
			time.Sleep(2 * slowRead)
			must(t, m.file.Truncate(kept))
			return n, err
		}

		if failedAt, ok := m.Load(0, size); ok || failedAt != kept {
			t.Errorf("the load returned %d, %v, want a failure at %d", failedAt, ok, kept)
		}
	})
}

func TestSlowDiskReliesOnNoEarlierCheck(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const size = 64 << 10
		m := mapCachedFile(t, size)

		resume := make(chan struct{})
		m.disk.readAt = func(uintptr, []byte, int64) (int, error) {
			<-resume
			return 0, unix.EIO
		}
		var loader sync.WaitGroup
		loader.Go(func() { m.disk.load(m.file, 0, size) })
		time.Sleep(2 * slowRead)

		m.IsInMemory(0, size)
		m.IsIndexInMemory(0)
		must(t, m.file.Truncate(0))
		if m.IsInMemory(0, size) || m.IsIndexInMemory(0) {
			t.Error("evicted pages count as being in memory while a read hangs")
		}

		close(resume)
		loader.Wait()
		time.Sleep(slowPeriod / 2)
		if !m.disk.isSlow() {
			t.Error("the disk counts as fast just after a slow read")
		}

		time.Sleep(slowPeriod)
		if m.disk.isSlow() {
			t.Error("the disk still counts as slow")
		}
	})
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
