package sizebench

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"
)

// SetCgroup writes each setting of the form FILE=VALUE whose file the cgroup has, so that the caller can list the files of
// both cgroup versions. It fails if the cgroup has none of them.
func SetCgroup(dir string, settings ...string) error {
	err := fmt.Errorf("the cgroup %s supports none of the settings %q", dir, settings)
	for _, setting := range settings {
		name, value, _ := strings.Cut(setting, "=")
		if _, missing := os.Stat(filepath.Join(dir, name)); missing == nil {
			if err = os.WriteFile(filepath.Join(dir, name), []byte(value), 0); err != nil {
				break
			}
		}
	}
	return err
}

// Evict removes the files below root from the page cache. No process may have them mapped.
func Evict(root string) error {
	return visitFiles(root, func(fd, _ int) error { return errors.Join(unix.Fsync(fd), dropCachedPages(fd)) })
}

// LockedFiles holds the mappings of files that the kernel must keep in the page cache.
type LockedFiles [][]byte

// Lock reads and locks all files below root, in place of the files that l holds. It fails if a file shrinks meanwhile.
func (l *LockedFiles) Lock(root string) error {
	earlier := *l
	*l = nil
	return errors.Join(visitFiles(root, func(fd, size int) error {
		data, err := unix.Mmap(fd, 0, size, unix.PROT_READ, unix.MAP_SHARED)
		if err != nil {
			return err
		}
		*l = append(*l, data)
		return unix.Mlock(data)
	}), earlier.Unlock())
}

// Unlock releases all files.
func (l *LockedFiles) Unlock() (err error) {
	for _, data := range *l {
		err = errors.Join(err, unix.Munmap(data))
	}
	*l = nil
	return err
}

// visitFiles opens each file at or below root that is not empty. It skips the files that a node deletes in the meantime.
func visitFiles(root string, visit func(fd, size int) error) error {
	return filepath.WalkDir(root, func(path string, entry fs.DirEntry, err error) error {
		if err != nil || !entry.Type().IsRegular() {
			return err
		}
		f, err := os.Open(path)
		if errors.Is(err, fs.ErrNotExist) {
			return nil
		} else if err != nil {
			return err
		}
		defer f.Close()
		info, err := f.Stat()
		if err != nil || info.Size() == 0 {
			return err
		}
		return visit(int(f.Fd()), int(info.Size()))
	})
}
