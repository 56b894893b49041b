package userfile

import (
	"errors"
	"fmt"
	"io/fs"
	"syscall"
)

type owner struct{ user, group int }

func ownerOf(info fs.FileInfo) owner {
	stat := info.Sys().(*syscall.Stat_t)
	return owner{user: int(stat.Uid), group: int(stat.Gid)}
}

// copyAccess gives the replacement the owner, ACL and mode of the old file, or sets OwnerErr and leaves it private.
// It changes only what differs, because some file systems refuse every change.
func (r *Replacement) copyAccess(old fs.FileInfo) error {
	created, err := r.Stat()
	if err != nil {
		return err
	}
	acl, err := readACL(r.target)
	if err != nil {
		return fmt.Errorf("read the ACL of %s: %w", r.target, err)
	}

	want := ownerOf(old)
	var userErr, groupErr error
	if ownerOf(created).group != want.group {
		groupErr = r.Chown(-1, want.group)
	}
	if ownerOf(created).user != want.user {
		userErr = r.Chown(want.user, -1)
	}

	mode, hasSameReaders := adaptMode(old.Mode().Perm(), userErr == nil, groupErr == nil)
	for _, refusal := range []error{userErr, groupErr} {
		if refusal != nil && (!hasSameReaders || acl != nil) {
			r.OwnerErr = fmt.Errorf("cannot keep the owner and group (%d:%d) of %s: %w", want.user, want.group, r.target, errors.Unwrap(refusal))
			return nil
		}
	}

	if err := writeACL(r.File, acl); err != nil {
		return fmt.Errorf("copy the ACL of %s: %w", r.target, err)
	}
	if created.Mode().Perm() == mode {
		return nil
	}
	return r.Chmod(mode)
}

// adaptMode returns the mode for a replacement that may have another owner or group than the old file, and reports whether
// exactly the same users can read both files. A new group gets only the rights that all users had.
func adaptMode(old fs.FileMode, keptUser, keptGroup bool) (mode fs.FileMode, hasSameReaders bool) {
	mode = old
	if !keptGroup {
		others := old & 0o007
		mode = old&^0o070 | others<<3
	}

	if !keptUser {
		return mode, old&0o444 == 0o444
	}
	return mode, mode&0o444 == old&0o444
}
