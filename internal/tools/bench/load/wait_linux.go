package load

import (
	"context"
	"os"
	"time"

	"golang.org/x/sys/unix"
)

// kernelWaiter waits on a timer of the kernel, which wakes the runtime's poller like a socket. It returns nil if
// there is no file descriptor left.
func kernelWaiter(ctx context.Context) (wait func(time.Duration) bool, free func()) {
	fd, err := unix.TimerfdCreate(unix.CLOCK_MONOTONIC, unix.TFD_NONBLOCK|unix.TFD_CLOEXEC)
	if err != nil {
		return nil, nil
	}
	file := os.NewFile(uintptr(fd), "timer") // not blocking, so the poller takes it
	stop := context.AfterFunc(ctx, func() { file.SetReadDeadline(time.Unix(1, 0)) })
	var fired [8]byte
	wait = func(d time.Duration) bool {
		spec := unix.ItimerSpec{Value: unix.NsecToTimespec(max(int64(d), 1))} // 0 would be never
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
