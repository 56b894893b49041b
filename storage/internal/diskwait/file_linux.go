package diskwait

import (
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"

	"cartwheel/internal/base/pinned"
)

const (
	// Without O_NOATIME, mmap could wait for the journal while it locks the address space.
	openFlags = unix.O_RDONLY | unix.O_CLOEXEC | unix.O_NOATIME
	// resolveCached makes openat2 fail with EAGAIN instead of reading a directory or an inode.
	resolveCached = 0x20
)

// LoadFile is like [Mapping.Load] for the first size bytes of a file that is not open. A nil Disk
// does nothing. Errors are left to the read that follows.
func (d *Disk) LoadFile(path string, size int) {
	name, err := unix.BytePtrFromString(path)
	if d == nil || err != nil || size <= 0 || !d.isCold(path, name, size) {
		return
	}

	d.slots <- struct{}{}
	defer func() { <-d.slots }()

	fd := openBlocking(unix.AT_FDCWD, name)
	if fd < 0 {
		return
	}
	defer unix.Close(fd)

	d.read(uintptr(fd), 0, size)
}

// isCold reports whether reading a file would wait for the disk. It leaves the file closed, so that
// the readers that wait for a slot hold no descriptors.
func (d *Disk) isCold(path string, name *byte, size int) bool {
	fd, err := openCached(path)
	if err != nil { // This can also happen for a file in memory, and always happens before Linux 5.12.
		d.opens <- struct{}{}
		fd = openBlocking(unix.AT_FDCWD, name)
		<-d.opens
	}
	if fd < 0 {
		return false
	}
	defer unix.Close(fd)

	return isLastPageMissing(fd, size)
}

// openCached opens a file if that needs no disk. The kernel refuses to follow the link of a pinned
// directory in this mode, so the search starts at the directory's descriptor.
func openCached(path string) (fd int, err error) {
	how := &unix.OpenHow{Flags: openFlags, Resolve: resolveCached}
	if dir, relative, isPinned := pinned.Split(path); isPinned {
		return unix.Openat2(dir, relative, how)
	}
	return unix.Openat2(unix.AT_FDCWD, path, how)
}

// isLastPageMissing examines only one page, because the pages of a file are read together, and are
// therefore evicted at about the same time.
func isLastPageMissing(fd, size int) bool {
	offset := (size - 1) >> pageShift << pageShift
	page, err := unix.Mmap(fd, int64(offset), 1, unix.PROT_READ, unix.MAP_SHARED)
	if err != nil {
		return false
	}
	defer unix.Munmap(page)

	return residentPages(page)&1 == 0
}

// openBlocking opens a file in the manner of preadvBlocking. It returns -1 after an error.
//
//go:nosplit
//go:norace
//go:noinline
func openBlocking(dir int, name *byte) int {
	entersyscallblock()
	fd, _, _ := syscall.RawSyscall6(unix.SYS_OPENAT, uintptr(dir), uintptr(unsafe.Pointer(name)), openFlags, 0, 0, 0)
	exitsyscall()
	return int(fd)
}
