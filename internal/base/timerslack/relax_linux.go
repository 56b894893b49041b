package timerslack

import (
	"os"
	"runtime"
	"slices"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

const (
	// timerSlack is how long the kernel may delay a thread's timer in order to combine several
	// wake-ups. The Go runtime's monitor thread wakes every 20 µs while the process is busy. With
	// the default slack of 50 µs, those wake-ups alone took a tenth of a busy node's CPU time. A
	// node needs no finer timers, because epoll already rounds Go's timers to a millisecond.
	timerSlack = time.Millisecond

	// reexecMarker is in the environment of a process that Relax has re-executed.
	reexecMarker = "CARTWHEEL_TIMER_SLACK=set"
)

// Relax sets the timer slack for all threads of this process. A thread inherits the slack from its
// creator, and the runtime's monitor thread starts before main, so Relax has to re-execute the
// binary. If that is not permitted, Relax returns and the node uses somewhat more CPU time.
func Relax() {
	environ := os.Environ()
	if i := slices.Index(environ, reexecMarker); i >= 0 {
		_ = os.Unsetenv("CARTWHEEL_TIMER_SLACK") // Child processes must not inherit the marker.
		return
	}
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	slack, err := unix.PrctlRetInt(unix.PR_GET_TIMERSLACK, 0, 0, 0, 0)
	if err != nil || time.Duration(slack) >= timerSlack {
		return // the parent process has chosen the slack
	}
	self, err := os.Executable()
	if err != nil || unix.Prctl(unix.PR_SET_TIMERSLACK, uintptr(timerSlack), 0, 0, 0) != nil {
		return
	}
	_ = syscall.Exec(self, os.Args, append(environ, reexecMarker)) // returns only on failure
}
