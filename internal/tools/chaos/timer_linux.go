package chaos

import (
	"context"
	"os"
	"time"

	"golang.org/x/sys/unix"
)

// kernelTimer uses a timerfd, which wakes Go's network poller like a socket. It is subject to neither the rounding of
// epoll nor timer slack, so it can produce delays well below a millisecond.
type kernelTimer struct {
	fallback runtimeTimer
	fd       int
	file     *os.File    // wraps fd
	stop     func() bool // detaches the timer from the context
}

// newPreciseTimer returns a kernelTimer, or a runtimeTimer if the process has no file descriptor left.
func newPreciseTimer(ctx context.Context) timer {
	fd, err := unix.TimerfdCreate(unix.CLOCK_MONOTONIC, unix.TFD_NONBLOCK|unix.TFD_CLOEXEC)
	if err != nil {
		return runtimeTimer{ctx}
	}
	t := &kernelTimer{fallback: runtimeTimer{ctx}, fd: fd, file: os.NewFile(uintptr(fd), "timerfd")}
	t.stop = context.AfterFunc(ctx, func() { _ = t.file.SetReadDeadline(expiredDeadline) }) // fails only if the timer is closed
	return t
}

// sleepUntil sleeps until due, using the timerfd. It returns false if cancellation of the timer's
// context ends or prevents the sleep.
func (t *kernelTimer) sleepUntil(due time.Time) bool {
	if wait := time.Until(due); wait > 0 {
		spec := unix.ItimerSpec{Value: unix.NsecToTimespec(int64(wait))}
		if unix.TimerfdSettime(t.fd, 0, &spec, nil) == nil {
			var expirations [8]byte
			if _, err := t.file.Read(expirations[:]); err == nil {
				return true
			}
		}
	}
	// The time has passed, the context is canceled or the timerfd has failed. The fallback handles all three cases.
	return t.fallback.sleepUntil(due)
}

func (t *kernelTimer) close() {
	t.stop()
	_ = t.file.Close() // a timerfd has no data that could be lost
}
