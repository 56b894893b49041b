package timeutil

import (
	"context"
	"os"
	"time"

	"golang.org/x/sys/unix"
)

// kernelWaiter waits with a timerfd, which wakes the runtime's poller like a socket does, and is subject to neither the
// rounding of epoll nor timer slack. wait returns false if ctx is canceled or the timer fails. kernelWaiter returns nil
// functions if the timer cannot be created, for example because no file descriptor is left.
func kernelWaiter(ctx context.Context) (wait func(time.Duration) bool, release func()) {
	fd, err := unix.TimerfdCreate(unix.CLOCK_MONOTONIC, unix.TFD_NONBLOCK|unix.TFD_CLOEXEC)
	if err != nil {
		return nil, nil
	}
	file := os.NewFile(uintptr(fd), "timer") // The poller handles the descriptor because it is non-blocking.
	stop := context.AfterFunc(ctx, func() { file.SetReadDeadline(time.Unix(1, 0)) })
	var fired [8]byte
	wait = func(d time.Duration) bool {
		spec := unix.ItimerSpec{Value: unix.NsecToTimespec(max(int64(d), 1))} // 0 would disarm the timer.
		if ctx.Err() != nil || unix.TimerfdSettime(fd, 0, &spec, nil) != nil {
			return false
		}
		_, err := file.Read(fired[:])
		return err == nil
	}
	return wait, func() {
		stop()
		file.Close()
	}
}
