package probe

import (
	"crypto/sha256"
	"fmt"
	"math/rand/v2"
	"os"
	"runtime"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// TestInsideBubbleWithDiskWaits makes the system calls with which the store waits for its disk.
func TestInsideBubbleWithDiskWaits(t *testing.T) {
	noise := rand.New(rand.NewPCG(uint64(time.Now().UnixNano()), 0))
	events := sha256.New()

	runtime.SimSeed(*seed)
	synctest.Test(t, func(t *testing.T) {
		var workers sync.WaitGroup
		for worker := range 8 {
			workers.Go(func() {
				for range 10 {
					pause := unix.NsecToTimespec(noise.Int64N(300_000))
					sleepWithoutProcessor(&pause)

					isTouched := noise.IntN(2) == 0
					fmt.Fprintln(events, worker, isNewPageInMemory(t, isTouched))
				}
			})
		}
		workers.Wait()
	})

	fmt.Printf("%x\n", events.Sum(nil))
}

// isNewPageInMemory maps a page, and asks the kernel about it. As in the store, the page counts as
// being in memory if the kernel refuses to answer.
func isNewPageInMemory(t *testing.T, isTouched bool) bool {
	page, err := unix.Mmap(-1, 0, os.Getpagesize(), unix.PROT_READ|unix.PROT_WRITE, unix.MAP_PRIVATE|unix.MAP_ANON)
	if err != nil {
		t.Error(err)
		return false
	}
	if isTouched {
		page[0] = 1
	}

	var state byte
	_, _, errno := unix.Syscall(unix.SYS_MINCORE, uintptr(unsafe.Pointer(&page[0])), 1, uintptr(unsafe.Pointer(&state)))

	if err := unix.Munmap(page); err != nil {
		t.Error(err)
	}
	return errno != 0 || state&1 == 1
}

// sleepWithoutProcessor ignores an interruption, because the length of the pause is random anyway.
//
//go:nosplit
//go:noinline
func sleepWithoutProcessor(pause *unix.Timespec) {
	entersyscallblock()
	_, _, _ = syscall.RawSyscall6(unix.SYS_NANOSLEEP, uintptr(unsafe.Pointer(pause)), 0, 0, 0, 0, 0)
	exitsyscall()
}

//go:linkname entersyscallblock runtime.entersyscallblock
func entersyscallblock()

//go:linkname exitsyscall runtime.exitsyscall
func exitsyscall()
