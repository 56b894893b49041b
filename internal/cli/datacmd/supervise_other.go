//go:build !linux

package datacmd

import "syscall"

// childAttributes gives a child its own session.
func childAttributes() *syscall.SysProcAttr { return &syscall.SysProcAttr{Setsid: true} }

// listOtherGroups returns nil, because there is no portable way to list the process groups of a session.
func listOtherGroups(int) []int { return nil }

// isGroupRunning reports whether the group still has a process.
func isGroupRunning(group int) bool { return syscall.Kill(-group, 0) != syscall.ESRCH }
