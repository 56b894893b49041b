//go:build !linux

package datacmd

import (
	"os/exec"
	"syscall"
)

// startSession starts child as the leader of its session.
func startSession(child *exec.Cmd) (processSession, error) { return startLeader(child) }

// childAttributes gives a child its own session.
func childAttributes() *syscall.SysProcAttr { return &syscall.SysProcAttr{Setsid: true} }

// listOtherGroups returns nil, because there is no portable way to list the process groups of a session.
func listOtherGroups(processSession) []int { return nil }

// isGroupRunning reports whether the group still has a process.
func isGroupRunning(group int) bool { return syscall.Kill(-group, 0) != syscall.ESRCH }
