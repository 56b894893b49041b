package threadlimit

import (
	"cmp"
	"io/fs"
	"math"
	"os"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"

	"cartwheel/internal/base/cgroup"
)

// Limit is one limit on the threads of this process.
type Limit struct {
	Source       string // the file of a cgroup, or RLIMIT_NPROC
	Max          int
	UsedByOthers int // the threads of other processes that count against Max
}

// Available returns how many threads this process can have, including its current threads.
func (l Limit) Available() int { return l.Max - l.UsedByOthers }

// Detect returns the limit that leaves this process the fewest threads at the moment. In a container,
// it cannot see the cgroups and processes outside.
func Detect() (tightest Limit, isLimited bool) {
	if runtime.GOOS != "linux" { // Elsewhere, RLIMIT_NPROC counts only processes.
		return Limit{}, false
	}

	// unix.Getrlimit would use a system call that existing filters need not allow.
	var ofUser syscall.Rlimit
	if err := syscall.Getrlimit(unix.RLIMIT_NPROC, &ofUser); err != nil { // A sandbox can forbid the call.
		ofUser.Cur = unix.RLIM_INFINITY
	}
	return readTightest(os.DirFS("/"), uint64(ofUser.Cur))
}

// readTightest is Detect for the files under root. A file that cannot be read sets no limit.
func readTightest(root fs.FS, userLimit uint64) (tightest Limit, isLimited bool) {
	self := readProcess(root, "self")

	var limits []Limit
	for _, dir := range cgroup.Dirs(root, "pids") {
		file := dir + "/pids.max"
		allowed := readNumber(root, file)
		used := readNumber(root, dir+"/pids.current")
		if allowed > 0 {
			limits = append(limits, Limit{Source: file, Max: allowed, UsedByOthers: max(0, used-self.threads)})
		}
	}

	if userLimit <= math.MaxInt32 && !isRootOfHost(root, self) {
		used := countThreads(root, self.user)
		limits = append(limits, Limit{Source: "RLIMIT_NPROC", Max: int(userLimit), UsedByOthers: max(0, used-self.threads)})
	}

	if len(limits) == 0 {
		return Limit{}, false
	}
	return slices.MinFunc(limits, func(a, b Limit) int { return cmp.Compare(a.Available(), b.Available()) }), true
}

// isRootOfHost reports whether the process runs as root in the initial user namespace, which maps every user id to itself.
// The kernel exempts that user from RLIMIT_NPROC, but not the root of another namespace.
func isRootOfHost(root fs.FS, self process) bool {
	isRoot := self.threads > 0 && self.user == 0
	idMap := strings.Fields(cgroup.ReadOrEmpty(root, "/proc/self/uid_map"))
	return isRoot && slices.Equal(idMap, []string{"0", "0", "4294967295"})
}

func readNumber(root fs.FS, file string) int {
	return int(cgroup.NumberAfter(cgroup.ReadOrEmpty(root, file), ""))
}

type process struct {
	user    int64 // the real user id
	threads int   // 0 if the process has exited or is hidden
}

func readProcess(root fs.FS, pid string) process {
	status := cgroup.ReadOrEmpty(root, "/proc/"+pid+"/status")
	return process{user: cgroup.NumberAfter(status, "\nUid:"), threads: int(cgroup.NumberAfter(status, "\nThreads:"))}
}

// countThreads counts the threads in all visible processes of a user.
func countThreads(root fs.FS, user int64) (threads int) {
	entries, _ := fs.ReadDir(root, "proc") // Without /proc, no process is visible.
	for _, entry := range entries {
		if _, err := strconv.Atoi(entry.Name()); err != nil {
			continue
		}

		if p := readProcess(root, entry.Name()); p.user == user {
			threads += p.threads
		}
	}
	return threads
}
