package memlimit

import (
	"io/fs"

	"cartwheel/internal/base/cgroup"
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
	m.Physical = cgroup.NumberAfter(cgroup.ReadOrEmpty(root, "/proc/meminfo"), "MemTotal:") << 10
	for _, dir := range Cgroups(root) {
		// includes the limits of parents that are not visible
		m.Cgroup = minLimit(m.Cgroup, cgroup.NumberAfter(cgroup.ReadOrEmpty(root, dir+"/memory.stat"), "hierarchical_memory_limit"))
		for _, name := range []string{"/memory.max", "/memory.high", "/memory.limit_in_bytes"} {
			m.Cgroup = minLimit(m.Cgroup, cgroup.NumberAfter(cgroup.ReadOrEmpty(root, dir+name), ""))
		}
	}
	return m
}

// Cgroups returns the directory of the process's memory cgroup, followed by the directories of its
// parents.
func Cgroups(root fs.FS) []string { return cgroup.Dirs(root, "memory") }
