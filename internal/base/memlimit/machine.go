package memlimit

import (
	"io/fs"
	"path"
	"slices"
	"strconv"
	"strings"
)

// Machine is the memory around a process, in bytes. A zero is not known, or no limit.
type Machine struct{ Physical, Cgroup int64 }

// Whole returns how much the process can have.
func (m Machine) Whole() int64 { return lower(m.Physical, m.Cgroup) }

// Default returns what a node takes unless it is told. A cgroup is meant for the node. A machine has other programs too.
func (m Machine) Default() int64 { return lower(m.Physical/2, m.Cgroup/10*9) }

// lower returns the lower of two limits, where 0 is none.
func lower(a, b int64) int64 {
	if a == 0 || b == 0 {
		return a + b
	}
	return min(a, b)
}

// ReadLinux finds the memory in the files of Linux below root. A file that cannot be read sets no limit.
func ReadLinux(root fs.FS) (m Machine) {
	m.Physical = numberAfter(read(root, "/proc/meminfo"), "MemTotal:") << 10
	for _, dir := range Cgroups(root) {
		m.Cgroup = lower(m.Cgroup, numberAfter(read(root, dir+"/memory.stat"), "hierarchical_memory_limit")) // of hidden parents too
		for _, name := range []string{"/memory.max", "/memory.high", "/memory.limit_in_bytes"} {
			m.Cgroup = lower(m.Cgroup, numberAfter(read(root, dir+name), ""))
		}
	}
	return m
}

// Cgroups returns the directory of the process's memory cgroup, and then those of its parents.
func Cgroups(root fs.FS) (dirs []string) {
	own, kind := ownCgroup(read(root, "/proc/self/cgroup"))
	for line := range strings.Lines(read(root, "/proc/self/mountinfo")) {
		// 40 36 0:36 /docker/a1 /sys/fs/cgroup/memory rw - cgroup cgroup rw,memory
		f := strings.Fields(line)
		if len(f) < 10 || f[len(f)-3] != kind || kind == "cgroup" && !namesMemory(f[len(f)-1]) {
			continue
		}
		below, visible := strings.CutPrefix(own+"/", strings.TrimSuffix(f[3], "/")+"/")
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

// ownCgroup returns the name of the memory cgroup, and the type of its file system. Where both are mounted, v1 has the limit.
func ownCgroup(list string) (name, kind string) {
	for line := range strings.Lines(list) {
		switch f := strings.SplitN(strings.TrimSpace(line), ":", 3); {
		case len(f) < 3:
		case namesMemory(f[1]):
			return f[2], "cgroup"
		case f[1] == "":
			name, kind = f[2], "cgroup2"
		}
	}
	return name, kind
}

func namesMemory(list string) bool { return slices.Contains(strings.Split(list, ","), "memory") }

func read(root fs.FS, name string) string {
	data, _ := fs.ReadFile(root, strings.TrimPrefix(name, "/")) // most exist in one version of cgroups only
	return string(data)
}

// numberAfter returns the number behind a label, or 0. For no limit v2 says "max", and v1 nearly the largest number.
func numberAfter(text, label string) int64 {
	_, rest, _ := strings.Cut(text, label)
	if words := strings.Fields(rest); len(words) > 0 {
		if n, err := strconv.ParseUint(words[0], 10, 52); err == nil {
			return int64(n)
		}
	}
	return 0
}
