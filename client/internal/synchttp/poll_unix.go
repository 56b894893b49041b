//go:build unix

package synchttp

import "syscall"

const canPoll = true

// readWouldWait reports whether a non-blocking socket is open and has no data.
func readWouldWait(fd uintptr) bool {
	var buf [1]byte
	for {
		_, _, err := syscall.Recvfrom(int(fd), buf[:], syscall.MSG_PEEK)
		if err != syscall.EINTR {
			return err == syscall.EAGAIN
		}
	}
}
