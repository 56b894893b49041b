// Package userfile replaces a user's file atomically, and keeps what the user has set up around the content: the mode, the
// owner, the group and, on Linux, its access control list (ACL). Other hard links keep the old content. A symbolic link is
// replaced by a new file, so a caller that wants to change the target must call [Resolve] first.
//
// A file that is a mount point cannot be replaced. [CheckCurrent] tells its reader if the original has been replaced instead.
package userfile

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"cartwheel/internal/base/fsync"
)

// Replacement is a temporary file that can take the place of another file. Call either Commit or Discard.
type Replacement struct {
	*os.File
	// OwnerErr is set if the caller may not keep the old owner or group, and that changes who can read the file. The replacement
	// then has the permissions of a new file.
	OwnerErr error
	target   string
}

// privateMode is the mode with which os.CreateTemp creates a file.
const privateMode = 0o600

// Prepare creates an empty replacement for the file at path. The mode is that of a new file.
func Prepare(path string, mode fs.FileMode) (*Replacement, error) {
	old, err := os.Lstat(path)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	isNew := err != nil || old.Mode()&fs.ModeSymlink != 0
	if !isNew && !old.Mode().IsRegular() {
		return nil, fmt.Errorf("%s is not a regular file", path)
	}
	if !isNew && inspectMount(path) != notMounted {
		return nil, fmt.Errorf("%s is mounted as a single file, so it cannot be replaced; mount its directory instead", path)
	}

	f, err := os.CreateTemp(filepath.Dir(path), ".cartwheel-new-*")
	if err != nil {
		return nil, err
	}
	r := &Replacement{File: f, target: path}

	if !isNew {
		err = r.copyAccess(old)
	}
	if (isNew || r.OwnerErr != nil) && mode != privateMode {
		err = r.Chmod(mode)
	}
	if err != nil {
		return nil, errors.Join(err, r.Discard())
	}
	return r, nil
}

// Fill writes the content and syncs it. After an error, the replacement has been discarded.
func (r *Replacement) Fill(data []byte) error {
	_, err := r.Write(data)
	if err == nil {
		err = fsync.File(r.File)
	}
	if err != nil {
		return errors.Join(err, r.Discard())
	}
	return nil
}

// Commit puts the replacement in the place of the file. It syncs nothing. After an error, the old file is unchanged.
func (r *Replacement) Commit() error {
	err := r.Close()
	if err == nil {
		err = os.Rename(r.Name(), r.target)
	}
	if err != nil {
		return errors.Join(err, os.Remove(r.Name()))
	}
	return nil
}

// Discard removes the replacement.
func (r *Replacement) Discard() error {
	return errors.Join(r.Close(), os.Remove(r.Name()))
}
