package datacmd

import (
	"context"
	"io"
	"os"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"cartwheel/internal/base/timeutil"
	"cartwheel/internal/cli/output"
)

// pipeCheckInterval is how often "watch" checks that its output still has a reader.
const pipeCheckInterval = 200 * time.Millisecond

// untilReaderExits returns a context that is canceled when out is a pipe that has lost its reader. Otherwise only the next
// write would show that, and a quiet feed has none. The caller must call stop.
func untilReaderExits(ctx context.Context, out io.Writer) (_ context.Context, stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var checker sync.WaitGroup
	if f, ok := output.Unescaped(out).(*os.File); ok {
		checker.Go(func() {
			defer cancel()
			for !hasLostReader(f) {
				if timeutil.Sleep(ctx, pipeCheckInterval) != nil {
					return
				}
			}
		})
	}
	return ctx, func() { cancel(); checker.Wait() }
}

// hasLostReader does not block. It returns false if f cannot be polled, because the next write reports any real problem.
func hasLostReader(f *os.File) bool {
	fds := []unix.PollFd{{Fd: int32(f.Fd()), Events: unix.POLLOUT}}
	_, err := unix.Poll(fds, 0)
	return err == nil && fds[0].Revents&(unix.POLLERR|unix.POLLHUP) != 0
}
