package datacmd

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"runtime"
	"syscall"
	"time"
)

// supervise runs child in a new process group, passes signals on to that group, and returns the child's exit code as a
// shell reports it. When stop is closed, the group gets SIGTERM. It then gets SIGKILL when the child has exited, or after
// the grace period. The child is not started if ctx is done.
func supervise(ctx context.Context, child *exec.Cmd, stop <-chan struct{}, grace time.Duration) (code int, err error) {
	signals := make(chan os.Signal, 8)
	for _, s := range []os.Signal{syscall.SIGINT, syscall.SIGTERM, syscall.SIGHUP, syscall.SIGQUIT, syscall.SIGUSR1, syscall.SIGUSR2, syscall.SIGTSTP} {
		if !signal.Ignored(s) { // for example, by nohup
			signal.Notify(signals, s)
		}
	}
	defer signal.Stop(signals)
	if err := ctx.Err(); err != nil {
		return 0, err
	}
	// Linux signals the child when the thread that has started it exits, so that thread must not serve other goroutines.
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	child.SysProcAttr, child.WaitDelay = childAttributes(), time.Second
	if err := child.Start(); err != nil {
		return 0, fmt.Errorf("start the command: %w", err)
	}
	// Kill fails only if no process of the group is left that this process may signal.
	signalGroup := func(s syscall.Signal) { _ = syscall.Kill(-child.Process.Pid, s) }
	exited := make(chan error, 1)
	go func() { exited <- child.Wait() }()
	var graceEnded <-chan time.Time
	for {
		select {
		case s := <-signals:
			// SIGTSTP is dropped, because it would suspend the supervision while the child continues.
			if s != syscall.SIGTSTP {
				signalGroup(s.(syscall.Signal))
			}
		case <-stop:
			signalGroup(syscall.SIGTERM)
			stop, graceEnded = nil, time.After(grace)
		case <-graceEnded:
			signalGroup(syscall.SIGKILL)
		case err := <-exited:
			if graceEnded != nil {
				signalGroup(syscall.SIGKILL)
			}
			return exitCodeOf(err)
		}
	}
}

// exitCodeOf converts the result of waiting for a command into its exit code, which is 128 plus the number of the signal
// if a signal has ended it.
func exitCodeOf(err error) (int, error) {
	failure, ok := errors.AsType[*exec.ExitError](err)
	if !ok {
		return 0, err
	}
	if status, ok := failure.Sys().(syscall.WaitStatus); ok && status.Signaled() {
		return 128 + int(status.Signal()), nil
	}
	return failure.ExitCode(), nil
}
