package e2e

import (
	"fmt"
	"os"
	"runtime"
	"strconv"
	"strings"
	"syscall"
	"testing"
)

// HasProc reports whether this system has a /proc file system.
func HasProc() bool {
	_, err := os.Stat("/proc/self/stat")
	return err == nil
}

// IsProcessRunning reports whether a process exists and is not a zombie.
func IsProcessRunning(pid int) bool {
	if syscall.Kill(pid, 0) != nil {
		return false
	}
	stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	if err != nil {
		return !os.IsNotExist(err) || !HasProc()
	}
	_, state, _ := strings.Cut(string(stat), ") ")
	return !strings.HasPrefix(state, "Z")
}

// maxIdleBytes limits the resident memory of an idle node.
const maxIdleBytes = 150 << 20

// CheckIdleMemory fails the test if one of the processes has more than maxIdleBytes of resident
// memory, and records the largest size as a test attribute. It checks nothing on systems other than
// Linux.
func CheckIdleMemory(tb testing.TB, pids []string) {
	tb.Helper()
	if runtime.GOOS != "linux" {
		tb.Log("the memory of another process is checked on Linux only")
		return
	}
	largest := int64(0)
	for _, pid := range pids {
		size, err := residentBytes(pid)
		if err != nil {
			tb.Fatal(err)
		}
		if largest = max(largest, size); size > maxIdleBytes {
			tb.Errorf("the idle node with pid %s uses %d MiB of memory, want at most %d", pid, size>>20, maxIdleBytes>>20)
		}
	}
	tb.Attr("idle_node_resident_mib", strconv.FormatInt(largest>>20, 10))
}

// residentBytes returns the resident set size of a process.
func residentBytes(pid string) (int64, error) {
	status, err := os.ReadFile("/proc/" + pid + "/status")
	if err != nil {
		return 0, err
	}
	_, value, _ := strings.Cut(string(status), "\nVmRSS:")
	var kib int64
	if _, err := fmt.Sscan(value, &kib); err != nil {
		return 0, fmt.Errorf("the status of process %s has no valid VmRSS line: %w: %s", pid, err, status)
	}
	return kib << 10, nil
}
