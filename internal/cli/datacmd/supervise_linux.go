package datacmd

import (
	"bytes"
	"os"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"
)

// childAttributes gives a child its own session, and makes the kernel kill the child if this process is killed.
func childAttributes() *syscall.SysProcAttr {
	return &syscall.SysProcAttr{Setsid: true, Pdeathsig: syscall.SIGKILL}
}

// listOtherGroups returns the process groups of a session besides those of its leader and its command, as far as /proc shows
// them. Programs such as timeout create those groups.
func listOtherGroups(session processSession) (groups []int) {
	entries, err := os.ReadDir("/proc")
	if err != nil {
		return nil
	}
	for _, entry := range entries {
		pid, err := strconv.Atoi(entry.Name())
		if err != nil { // The entry is no process.
			continue
		}
		// Read the group first, because a process that calls setsid in between must not be listed. An error means that it is gone.
		group, err := unix.Getpgid(pid)
		if err != nil || group == session.id || group == session.commandGroup || slices.Contains(groups, group) {
			continue
		}
		if id, err := unix.Getsid(pid); err == nil && id == session.id {
			groups = append(groups, group)
		}
	}
	return groups
}

// isGroupRunning reports whether a process of the group has not exited yet. Zombies do not count, because the first process
// of a container may never reap them.
func isGroupRunning(group int) bool {
	if syscall.Kill(-group, 0) == syscall.ESRCH {
		return false
	}
	// One scan misses the child of a process that forks and exits during that scan.
	zombies := listIfAllZombies(group)
	return zombies == nil || !slices.Equal(zombies, listIfAllZombies(group))
}

// listIfAllZombies returns the process ids of a group, or nil unless /proc shows that all those processes are zombies.
func listIfAllZombies(group int) (pids []string) {
	const stateField, groupField, threadsField = 0, 2, 17 // counted from the end of the command's name
	entries, err := os.ReadDir("/proc")
	if err != nil {
		return nil
	}
	for _, entry := range entries {
		stat, err := os.ReadFile("/proc/" + entry.Name() + "/stat")
		if err != nil { // The entry is no process, or the process is gone.
			continue
		}
		fields := strings.Fields(string(stat[bytes.LastIndexByte(stat, ')')+1:]))
		if len(fields) <= threadsField || fields[groupField] != strconv.Itoa(group) {
			continue
		}
		// A process is also shown as a zombie if only its main thread has exited.
		if threads := fields[threadsField]; fields[stateField] != "Z" || threads != "0" && threads != "1" {
			return nil
		}
		pids = append(pids, entry.Name())
	}
	return pids
}
