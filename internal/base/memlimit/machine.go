package memlimit

import (
	"io/fs"
	"path"
	"slices"
	"strconv"
	"strings"
)

// Machine is the physical memory and the cgroup limit of a process, in bytes. Zero means unknown or
// unlimited.
type Machine struct{ Physical, Cgroup int64 }

// Available returns the lower of the physical memory and the cgroup limit, or 0 if neither is
// known.
func (m Machine) Available() int64 { return minLimit(m.Physical, m.Cgroup) }

// Default returns the memory limit of a node without a --memory setting: half of the physical
// memory or 90% of the cgroup limit, whichever is lower. A cgroup is usually dedicated to the node,
// whereas a machine also runs other programs.
func (m Machine) Default() int64 { return minLimit(m.Physical/2, m.Cgroup/10*9) }

// minLimit returns the lower of two limits, where 0 means unlimited.
func minLimit(a, b int64) int64 {
	if a == 0 || b == 0 {
		return a + b
	}
	return min(a, b)
}

// ReadLinux reads the physical memory and the cgroup limit from /proc and the cgroup files under
// root. A file that cannot be read sets no limit.
func ReadLinux(root fs.FS) (m Machine) {
	m.Physical = numberAfter(readOrEmpty(root, "/proc/meminfo"), "MemTotal:") << 10
	for _, dir := range Cgroups(root) {
		// includes the limits of parents that are not visible
		m.Cgroup = minLimit(m.Cgroup, numberAfter(readOrEmpty(root, dir+"/memory.stat"), "hierarchical_memory_limit"))
		for _, name := range []string{"/memory.max", "/memory.high", "/memory.limit_in_bytes"} {
			m.Cgroup = minLimit(m.Cgroup, numberAfter(readOrEmpty(root, dir+name), ""))
		}
	}
	return m
}

// Cgroups returns the directory of the process's memory cgroup, followed by the directories of its
// parents.
func Cgroups(root fs.FS) (dirs []string) {
	cgroup, fsType := parseMemoryCgroup(readOrEmpty(root, "/proc/self/cgroup"))
	for line := range strings.Lines(readOrEmpty(root, "/proc/self/mountinfo")) {
		// 40 36 0:36 /docker/a1 /sys/fs/cgroup/memory rw - cgroup cgroup rw,memory
		f := strings.Fields(line)
		if len(f) < 10 || f[len(f)-3] != fsType || fsType == "cgroup" && !hasMemoryController(f[len(f)-1]) {
			continue
		}
		below, visible := strings.CutPrefix(cgroup+"/", strings.TrimSuffix(f[3], "/")+"/")
		if !visible {
			continue
		}
		for below = path.Clean("/" + below); below != "/"; below = path.Dir(below) {
			dirs = append(dirs, f[4]+below)
		}
		dirs = append(dirs, f[4])
	}
	return dirs
}

// parseMemoryCgroup returns the path of the memory cgroup and the type of its file system, given
// the content of /proc/self/cgroup. If both cgroup versions are mounted, v1 holds the limit.
func parseMemoryCgroup(list string) (name, fsType string) {
	for line := range strings.Lines(list) {
		switch f := strings.SplitN(strings.TrimSpace(line), ":", 3); {
		case len(f) < 3:
		case hasMemoryController(f[1]):
			return f[2], "cgroup"
		case f[1] == "":
			name, fsType = f[2], "cgroup2"
		}
	}
	return name, fsType
}

// hasMemoryController reports whether a comma-separated list of cgroup controllers includes
// "memory".
func hasMemoryController(list string) bool {
	return slices.Contains(strings.Split(list, ","), "memory")
}

func readOrEmpty(root fs.FS, name string) string {
	data, _ := fs.ReadFile(root, strings.TrimPrefix(name, "/")) // Most of the files exist in only one cgroup version.
	return string(data)
}

// numberAfter returns the number that follows label in text, or 0 if there is none. It also returns
// 0 for an unlimited cgroup, for which v2 writes "max" and v1 writes a number near the maximum.
func numberAfter(text, label string) int64 {
	_, rest, _ := strings.Cut(text, label)
	if words := strings.Fields(rest); len(words) > 0 {
		if n, err := strconv.ParseUint(words[0], 10, 52); err == nil {
			return int64(n)
		}
	}
	return 0
}
