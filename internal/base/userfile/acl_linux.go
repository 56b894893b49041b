package userfile

import (
	"errors"
	"os"

	"golang.org/x/sys/unix"
)

const (
	// In a file with an ACL, the mode's group bits are the ACL's mask. A copy of only the mode would grant those rights to the group.
	aclAttribute = "system.posix_acl_access"
	// maxACLBytes is Linux's limit for an extended attribute.
	maxACLBytes = 64 << 10
)

// readACL returns nil if the file has no ACL.
func readACL(path string) ([]byte, error) {
	acl := make([]byte, maxACLBytes)
	size, err := unix.Getxattr(path, aclAttribute, acl)
	if errors.Is(err, unix.ENODATA) || errors.Is(err, errors.ErrUnsupported) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	return acl[:size], nil
}

// writeACL sets the file's ACL. If acl is nil, it removes any ACL that the file has inherited from its directory.
func writeACL(f *os.File, acl []byte) error {
	if acl != nil {
		return unix.Fsetxattr(int(f.Fd()), aclAttribute, acl, 0)
	}

	inherited, err := readACL(f.Name())
	if inherited == nil {
		return err
	}
	return unix.Fremovexattr(int(f.Fd()), aclAttribute)
}
