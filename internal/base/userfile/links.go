package userfile

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
)

// maxLinks is Linux's limit for a chain of symbolic links.
const maxLinks = 40

// followLinks returns the path to which a chain of symbolic links leads, and the file there, which is nil if it does not exist.
func followLinks(path string) (string, fs.FileInfo, error) {
	for range maxLinks {
		// The directory is resolved before it is cleaned, because ".." may follow a link.
		dir, name := filepath.Split(path)
		dir, err := filepath.EvalSymlinks(dir + ".")
		if err != nil {
			return "", nil, err
		}
		path = filepath.Join(dir, name)

		info, err := os.Lstat(path)
		if errors.Is(err, fs.ErrNotExist) {
			return path, nil, nil
		}
		if err != nil || info.Mode()&fs.ModeSymlink == 0 {
			return path, info, err
		}
		if !isTrustedLink(path, info) {
			return "", nil, fmt.Errorf("the symbolic link %s belongs to another user, who does not own its target; "+
				`check the link, and change its owner with "chown -h"`, path)
		}

		if path, err = os.Readlink(path); err != nil {
			return "", nil, err
		}
		if !filepath.IsAbs(path) {
			path = dir + "/" + path
		}
	}
	return "", nil, fmt.Errorf("follow %s: %w", path, syscall.ELOOP)
}

// isTrustedLink keeps a node's user, who may own a certificate directory, from making root overwrite an arbitrary file.
func isTrustedLink(path string, link fs.FileInfo) bool {
	user := ownerOf(link).user
	if user == 0 || user == os.Geteuid() {
		return true
	}

	target, err := os.Stat(path)
	return err == nil && ownerOf(target).user == user
}
