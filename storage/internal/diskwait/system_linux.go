package diskwait

import (
	"math"
	"os"
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"
)

// residentPages returns a bit for each page of a group that is in memory. If a sandbox forbids the
// system call, all pages count as being in memory.
func residentPages(group []byte) (pages uint32) {
	var states [groupPages]byte
	_, _, errno := unix.Syscall(unix.SYS_MINCORE,
		uintptr(unsafe.Pointer(unsafe.SliceData(group))), uintptr(len(group)), uintptr(unsafe.Pointer(&states)))
	if errno != 0 {
		return math.MaxUint32
	}

	for i, state := range states {
		pages |= uint32(state&1) << i
	}
	return pages
}

// disableReadAhead makes each read of the file fetch exactly its missing pages.
func disableReadAhead(file *os.File) {
	_ = unix.Fadvise(int(file.Fd()), 0, 0, unix.FADV_RANDOM) // After an error, some reads are merely larger.
}

// readBlocking reads from a file while another thread uses the goroutine's processor. It returns the
// number of bytes, which is 0 after an error. The caller must keep the file open.
func readBlocking(fd uintptr, buffer []byte, offset int64) (int, error) {
	vector := unix.Iovec{Base: unsafe.SliceData(buffer)}
	vector.SetLen(len(buffer))

	n, errno := preadvBlocking(fd, &vector, offset)
	for errno == unix.EINTR {
		n, errno = preadvBlocking(fd, &vector, offset)
	}
	if errno != 0 {
		return 0, errno
	}
	return n, nil
}

// preadvBlocking uses preadv, because the arguments of pread differ between architectures. The stack
// must not grow between the two calls of the runtime.
//
//go:nosplit
//go:norace
//go:noinline
func preadvBlocking(fd uintptr, vector *unix.Iovec, offset int64) (int, syscall.Errno) {
	entersyscallblock()
	n, _, errno := syscall.RawSyscall6(unix.SYS_PREADV, fd, uintptr(unsafe.Pointer(vector)), 1, uintptr(offset), uintptr(offset>>32), 0)
	exitsyscall()
	return int(n), errno
}

// The runtime keeps these two private functions available for other modules (go.dev/issue/67401).

//go:linkname entersyscallblock runtime.entersyscallblock
func entersyscallblock()

//go:linkname exitsyscall runtime.exitsyscall
func exitsyscall()
