package userfile

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
)

// maxLinks is the longest chain of symbolic links that Linux follows.
const maxLinks = 40

// Resolve follows all symbolic links in path, and returns the file that a shell's redirection to
// path would write. That file need not exist yet, but its directory must.
func Resolve(path string) (string, error) {
	// The kernel may refuse to follow a link, such as another user's link in /tmp.
	if _, err := os.Stat(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return "", err
	}

	for range maxLinks + 1 {
		// A path must not be cleaned before its links are resolved, because ".." may follow a link.
		dir, name := filepath.Split(path)
		dir, err := filepath.EvalSymlinks(dir + ".")
		if err != nil {
			return "", err
		}
		path = filepath.Join(dir, name)

		target, err := os.Readlink(path)
		isNoLink := errors.Is(err, syscall.EINVAL) || errors.Is(err, fs.ErrNotExist)
		switch {
		case isNoLink:
			return path, nil
		case err != nil:
			return "", err
		case filepath.IsAbs(target):
			path = target
		default:
			path = dir + string(filepath.Separator) + target
		}
	}
	return "", &fs.PathError{Op: "resolve", Path: path, Err: syscall.ELOOP}
}
