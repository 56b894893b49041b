package main

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"time"
	"unsafe"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"
)

// startWithSlowDisk calls start, which must start a process from the calling goroutine. The kernel then holds each sync of that
// process until the returned disk releases it. This needs no privileges, and unlike ptrace it does not stop other system calls.
// A throttled block device would also delay the other servers, through the journal of the file system that they share.
func startWithSlowDisk(start func() error) (*slowDisk, error) {
	var listener int
	var starter errgroup.Group
	starter.Go(func() (err error) {
		// The process inherits this thread's filter. The thread stays locked, so that the runtime never reuses it.
		runtime.LockOSThread()
		if listener, err = interceptSyncs(); err != nil {
			return fmt.Errorf("%w: %w", errNoSlowDisk, err)
		}
		if err := start(); err != nil {
			return errors.Join(err, unix.Close(listener))
		}
		return nil
	})
	if err := starter.Wait(); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithCancel(context.Background())
	var group errgroup.Group
	d := &slowDisk{close: func() error {
		cancel()
		return errors.Join(group.Wait(), unix.Close(listener))
	}}
	group.Go(func() error { return d.releaseSyncs(ctx, listener, &group) })
	return d, nil
}

// interceptSyncs installs a seccomp filter on the calling thread, and returns the descriptor that receives its notifications.
func interceptSyncs() (listener int, err error) {
	filter := []unix.SockFilter{{Code: unix.BPF_LD | unix.BPF_W | unix.BPF_ABS}} // loads the number of the system call
	for _, call := range []uint32{unix.SYS_FSYNC, unix.SYS_FDATASYNC, unix.SYS_MSYNC} {
		filter = append(filter, unix.SockFilter{Code: unix.BPF_JMP | unix.BPF_JEQ, K: call, Jf: 1},
			unix.SockFilter{Code: unix.BPF_RET, K: unix.SECCOMP_RET_USER_NOTIF})
	}
	filter = append(filter, unix.SockFilter{Code: unix.BPF_RET, K: unix.SECCOMP_RET_ALLOW})
	if err := unix.Prctl(unix.PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0); err != nil {
		return 0, err
	}
	// As with a real disk, only a fatal signal interrupts the wait.
	const flags = unix.SECCOMP_FILTER_FLAG_NEW_LISTENER | unix.SECCOMP_FILTER_FLAG_WAIT_KILLABLE_RECV
	program := unix.SockFprog{Len: uint16(len(filter)), Filter: &filter[0]}
	fd, _, errno := unix.Syscall(unix.SYS_SECCOMP, unix.SECCOMP_SET_MODE_FILTER, flags, uintptr(unsafe.Pointer(&program)))
	if errno != 0 {
		return 0, errno
	}
	return int(fd), nil
}

// These types have the layouts of the kernel's seccomp_notif and seccomp_notif_resp.
type (
	syncNotification struct {
		id uint64
		_  [72]byte
	}
	syncResponse struct {
		id    uint64
		_     [12]byte
		flags uint32
	}
)

// releaseSyncs lets each intercepted sync continue, either at once or after syncDelay, until the process exits or ctx is
// canceled. It adds at most one goroutine to group for each thread of the process.
func (d *slowDisk) releaseSyncs(ctx context.Context, listener int, group *errgroup.Group) error {
	for ctx.Err() == nil {
		events := []unix.PollFd{{Fd: int32(listener), Events: unix.POLLIN}}
		if _, err := unix.Poll(events, int(pollInterval.Milliseconds())); err != nil && err != unix.EINTR {
			return fmt.Errorf("wait for a sync: %w", err)
		}
		if events[0].Revents&unix.POLLHUP != 0 {
			break
		}
		if events[0].Revents&unix.POLLIN == 0 {
			continue
		}
		var held syncNotification
		isHeld, err := controlListener(listener, unix.SECCOMP_IOCTL_NOTIF_RECV, unsafe.Pointer(&held))
		release := func() error {
			response := syncResponse{id: held.id, flags: unix.SECCOMP_USER_NOTIF_FLAG_CONTINUE}
			_, err := controlListener(listener, unix.SECCOMP_IOCTL_NOTIF_SEND, unsafe.Pointer(&response))
			return err
		}
		if isHeld && d.isSlow.Load() {
			d.delayed.Add(1)
			group.Go(func() error { time.Sleep(syncDelay); return release() })
		} else if isHeld {
			err = release()
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// controlListener performs an ioctl. It returns false without an error if a signal has meanwhile ended the intercepted call.
func controlListener(listener int, request uintptr, argument unsafe.Pointer) (isHeld bool, err error) {
	for {
		switch _, _, errno := unix.Syscall(unix.SYS_IOCTL, uintptr(listener), request, uintptr(argument)); errno {
		case unix.EINTR:
		case 0, unix.ENOENT:
			return errno == 0, nil
		default:
			return false, fmt.Errorf("pass on a sync: %w", errno)
		}
	}
}
