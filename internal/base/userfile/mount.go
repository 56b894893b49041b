package userfile

import (
	"errors"
	"fmt"
)

// mountState says whether a file is a mount point, as "docker run -v FILE:FILE" and the subPath of
// Kubernetes create. Such a mount keeps the old file when a new one is renamed over the original.
type mountState int

const (
	notMounted mountState = iota // also if the system cannot tell
	mounted
	mountedStale // the original has been replaced or deleted
)

// ErrStaleMount is the cause of every error of CheckCurrent. Members recognize its text in each
// other's reports.
var ErrStaleMount = errors.New("the original was replaced or deleted, and the mount still shows the old content")

// CheckCurrent returns an error if one of the paths leads to a mount of a single file whose original
// has been replaced or deleted. It ignores empty paths, and leaves it to the reader of a file to
// report that the file is missing or unreadable. It detects mounts only on Linux.
func CheckCurrent(paths ...string) error {
	for _, path := range paths {
		if path != "" && inspectMount(path) == mountedStale {
			return fmt.Errorf("%s is mounted as a single file instead of through its directory: %w", path, ErrStaleMount)
		}
	}
	return nil
}
