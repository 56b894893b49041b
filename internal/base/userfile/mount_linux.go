package userfile

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"
)

// inspectMount returns the state of the file to which path leads.
//
// It asks the kernel about the file's name, and ignores the link count. A count of zero also occurs
// during an ordinary rename and on some file systems, and a replaced file may have other links.
func inspectMount(path string) mountState {
	path, err := filepath.EvalSymlinks(path)
	if err != nil {
		return notMounted
	}

	file, hasFile := locate(path)
	dir, hasDir := locate(filepath.Dir(path))
	switch {
	case !hasFile || !hasDir || file.mountID == dir.mountID:
		return notMounted
	case filepath.Base(file.name) == filepath.Base(path)+" (deleted)":
		return mountedStale
	}
	return mounted
}

// location is what /proc says about an open file.
type location struct {
	mountID string // Unlike the device number, it also distinguishes two mounts of one file system.
	name    string
}

// locate returns the location of a file or directory. ok is false if the file or /proc is unavailable.
func locate(path string) (l location, ok bool) {
	// O_PATH needs no permission to read, and has no effect on a pipe or a device.
	fd, err := unix.Open(path, unix.O_PATH|unix.O_NOFOLLOW|unix.O_CLOEXEC, 0)
	if err != nil {
		return l, false
	}
	defer unix.Close(fd)

	info, infoErr := os.ReadFile(fmt.Sprint("/proc/self/fdinfo/", fd))
	name, nameErr := os.Readlink(fmt.Sprint("/proc/self/fd/", fd))
	if infoErr != nil || nameErr != nil {
		return l, false
	}

	_, rest, ok := strings.Cut(string(info), "mnt_id:")
	mountID, _, _ := strings.Cut(rest, "\n")
	return location{mountID: mountID, name: name}, ok
}
