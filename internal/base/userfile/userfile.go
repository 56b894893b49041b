// Package userfile replaces a user's file atomically, and keeps what the user has set up around the content: the mode, the
// owner, the group, symbolic links to the file and, on Linux, its access control list (ACL). Other hard links keep the old content.
package userfile

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
)

// Replacement is a temporary file that can take the place of another file. Call either Commit or Discard.
type Replacement struct {
	*os.File
	target string
}

// Prepare creates an empty replacement for a file that another user, such as a node's, may need to read. The mode applies only
// if the file does not exist. Prepare fails if the caller may not keep the owner or group, and that would change who can read the file.
func Prepare(path string, mode fs.FileMode) (*Replacement, error) {
	r, old, err := create(path)
	if err != nil {
		return nil, err
	}

	if old == nil {
		err = r.Chmod(mode)
	} else {
		err = r.copyAccess(old)
	}
	if err != nil {
		return nil, errors.Join(err, r.Discard())
	}
	return r, nil
}

// PrepareOwn is like [Prepare], for a file with the caller's own state. If the file is new, or its owner cannot be kept, only
// the caller can read the replacement.
func PrepareOwn(path string) (*Replacement, error) {
	r, old, err := create(path)
	if err != nil || old == nil {
		return r, err
	}

	if err := r.copyAccess(old); err != nil && !errors.Is(err, errOwner) {
		return nil, errors.Join(err, r.Discard())
	}
	return r, nil
}

// create returns a private replacement and a description of the old file, which is nil if there is no such file.
func create(path string) (*Replacement, fs.FileInfo, error) {
	target, old, err := followLinks(path)
	if err != nil {
		return nil, nil, err
	}
	if old != nil && !old.Mode().IsRegular() {
		return nil, nil, fmt.Errorf("%s is not a regular file", target)
	}

	f, err := os.CreateTemp(filepath.Dir(target), ".cartwheel-new-*")
	if err != nil {
		return nil, nil, err
	}
	return &Replacement{File: f, target: target}, old, nil
}

// Fill writes the content and syncs it. After an error, the replacement has been discarded.
func (r *Replacement) Fill(data []byte) error {
	_, err := r.Write(data)
	if err == nil {
		err = r.Sync()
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
