// Package cgroup finds the control groups of this process, in version 1 or 2, and reads numbers from
// their files and from /proc.
//
// No library does this job. automemlimit reads neither memory.high nor pids.max, and does not reveal
// the directories in which they are. prometheus/procfs only splits the lines of /proc.
package cgroup

import (
	"io/fs"
	"path"
	"slices"
	"strconv"
	"strings"
)

// mountEscapes decodes the four characters that the kernel escapes in the paths of mountinfo.
var mountEscapes = strings.NewReplacer(`\040`, " ", `\011`, "\t", `\012`, "\n", `\134`, `\`)

// Dirs returns the directory of the process's cgroup for a controller such as "memory", followed by
// the directories of its visible parents.
func Dirs(root fs.FS, controller string) (dirs []string) {
	cgroup, fsType := parseMembership(ReadOrEmpty(root, "/proc/self/cgroup"), controller)
	for line := range strings.Lines(ReadOrEmpty(root, "/proc/self/mountinfo")) {
		// 40 36 0:36 /docker/a1 /sys/fs/cgroup/memory rw - cgroup cgroup rw,memory
		f := strings.Fields(line)
		if len(f) < 10 || f[len(f)-3] != fsType || fsType == "cgroup" && !hasController(f[len(f)-1], controller) {
			continue
		}
		mountRoot, mountPoint := mountEscapes.Replace(f[3]), mountEscapes.Replace(f[4])
		below, visible := strings.CutPrefix(cgroup+"/", strings.TrimSuffix(mountRoot, "/")+"/")
		if !visible {
			continue
		}
		for below = path.Clean("/" + below); below != "/"; below = path.Dir(below) {
			dirs = append(dirs, mountPoint+below)
		}
		dirs = append(dirs, mountPoint)
	}
	return dirs
}

// parseMembership returns the path of a controller's cgroup and the type of its file system, given
// the content of /proc/self/cgroup. If both cgroup versions are mounted, v1 holds the limit.
func parseMembership(list, controller string) (name, fsType string) {
	for line := range strings.Lines(list) {
		switch f := strings.SplitN(strings.TrimSpace(line), ":", 3); {
		case len(f) < 3:
		case hasController(f[1], controller):
			return f[2], "cgroup"
		case f[1] == "":
			name, fsType = f[2], "cgroup2"
		}
	}
	return name, fsType
}

// hasController reports whether a comma-separated list of controllers includes controller.
func hasController(list, controller string) bool {
	return slices.Contains(strings.Split(list, ","), controller)
}

// ReadOrEmpty returns the content of the file with an absolute name, or "" if it cannot be read.
func ReadOrEmpty(root fs.FS, name string) string {
	data, _ := fs.ReadFile(root, strings.TrimPrefix(name, "/")) // Most of the files exist in only one cgroup version.
	return string(data)
}

// NumberAfter returns the number that follows label in text, or 0 if there is none. It also returns
// 0 for an unlimited cgroup, for which v2 writes "max" and v1 writes a number near the maximum.
func NumberAfter(text, label string) int64 {
	_, rest, _ := strings.Cut(text, label)
	if words := strings.Fields(rest); len(words) > 0 {
		if n, err := strconv.ParseUint(words[0], 10, 52); err == nil {
			return int64(n)
		}
	}
	return 0
}
