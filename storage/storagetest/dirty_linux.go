package storagetest

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"unsafe"

	"golang.org/x/sys/unix"
)

// dirtyPages returns, for each file in dir that this process has mapped, the number of modified
// pages that have not been written to disk.
func dirtyPages(dir string) (map[string]int, error) {
	var st unix.Statfs_t
	if err := unix.Statfs(dir, &st); err != nil {
		return nil, fmt.Errorf("ask for the file system of %s: %w", dir, err)
	}
	if st.Type == unix.TMPFS_MAGIC || st.Type == unix.RAMFS_MAGIC {
		return nil, fmt.Errorf("%s is on a file system in memory, which is never synced: %w", dir,
			errors.ErrUnsupported)
	}
	real, err := filepath.EvalSymlinks(dir)
	if err != nil {
		return nil, err
	}
	if err := populateLogs(real); err != nil {
		return nil, fmt.Errorf("map the pages of the logs: %w: %w", errors.ErrUnsupported, err)
	}
	smaps, err := os.ReadFile("/proc/self/smaps")
	if err != nil {
		return nil, fmt.Errorf("read the process's maps: %w: %w", errors.ErrUnsupported, err)
	}
	dirty := map[string]int{}
	path := ""
	for line := range bytes.Lines(smaps) {
		fields := strings.Fields(string(line))
		switch {
		case len(fields) >= 5 && strings.Contains(fields[0], "-"): // address, permissions, offset, device, inode, path
			path = ""
			if len(fields) == 6 && filepath.Dir(fields[5]) == real {
				path = filepath.Join(dir, filepath.Base(fields[5]))
			}
		case path != "" && len(fields) == 3 && (fields[0] == "Private_Dirty:" || fields[0] == "Shared_Dirty:"):
			kb, err := strconv.Atoi(fields[1])
			if err != nil {
				return nil, fmt.Errorf("read the process's maps: %w", err)
			}
			dirty[path] += kb * 1024 / pageBytes
		}
	}
	return dirty, nil
}

// populateLogs enters the cached pages of the logs in dir into their mappings. The patched Badger
// writes with system calls, and smaps counts only the pages that a mapping has used.
func populateLogs(dir string) error {
	maps, err := os.ReadFile("/proc/self/maps")
	if err != nil {
		return err
	}

	for line := range strings.Lines(string(maps)) {
		isLog := strings.Contains(line, " "+dir+"/") && strings.HasSuffix(line, logSuffix+"\n")
		if !isLog {
			continue
		}

		var start, end uintptr
		if _, err := fmt.Sscanf(line, "%x-%x", &start, &end); err != nil {
			return err
		}
		if errno := populateCachedPages(start, end); errno != 0 && isStillMapped(line) {
			return errno
		}
	}
	return nil
}

// isStillMapped reports whether /proc/self/maps may still have a line. Badger deletes logs at any time.
func isStillMapped(line string) bool {
	maps, err := os.ReadFile("/proc/self/maps")
	return err != nil || bytes.Contains(maps, []byte(line))
}

// populateCachedPages populates a mapping up to its last cached page. It needs Linux 5.14.
func populateCachedPages(start, end uintptr) unix.Errno {
	pageSize := uintptr(os.Getpagesize())
	states := make([]byte, (end-start)/pageSize)
	_, _, errno := unix.Syscall(unix.SYS_MINCORE, start, end-start, uintptr(unsafe.Pointer(&states[0])))
	if errno != 0 {
		return errno
	}

	pages := uintptr(len(trimZeros(states)))
	_, _, errno = unix.Syscall(unix.SYS_MADVISE, start, pages*pageSize, unix.MADV_POPULATE_READ)
	if errno == unix.EFAULT {
		return 0 // A replay has truncated the log, and all pages before its end have been populated.
	}
	return errno
}

// hasDirtyPages reports whether a file has content that has not been written to disk. It needs Linux 6.5.
func hasDirtyPages(path string) (bool, error) {
	f, err := os.Open(path)
	if err != nil {
		return false, err
	}
	defer f.Close()
	var pages unix.Cachestat_t
	if err := unix.Cachestat(uint(f.Fd()), &unix.CachestatRange{}, &pages, 0); err != nil {
		return false, fmt.Errorf("count the dirty pages of %s: %w: %w", path, errors.ErrUnsupported, err)
	}
	return pages.Dirty+pages.Writeback > 0, nil
}
