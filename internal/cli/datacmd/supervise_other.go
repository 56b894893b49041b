//go:build !linux

package datacmd

import "syscall"

// childAttributes gives a child its own session.
func childAttributes() *syscall.SysProcAttr { return &syscall.SysProcAttr{Setsid: true} }

// isGroupRunning reports whether the group still has a process.
func isGroupRunning(group int) bool { return syscall.Kill(-group, 0) != syscall.ESRCH }
