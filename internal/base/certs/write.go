package certs

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"cartwheel/internal/base/smallfile"
	"cartwheel/internal/base/userfile"
)

// fileUpdate is the new content of a file.
type fileUpdate struct {
	path string
	data []byte
	mode os.FileMode // applies to a new file, and if the owner cannot be kept
}

// writeFileAtomic is [applyUpdates] for one new file.
func writeFileAtomic(path string, data []byte, mode os.FileMode) error {
	_, err := applyUpdates(fileUpdate{path, data, mode})
	return err
}

// applyUpdates replaces the files whose content changes, in order, and creates missing directories. Each file is replaced by a
// rename, because a running node may read it at any time. All replacements are written before the first rename, so that a
// full disk does not leave a key without its certificate. lostOwners describes the replaced files whose owner could not be kept.
func applyUpdates(updates ...fileUpdate) (lostOwners []error, failure error) {
	var prepared []*userfile.Replacement
	for _, u := range updates {
		if u.isApplied() {
			continue
		}
		r, err := u.prepare()
		if err != nil {
			failure = fmt.Errorf("write %s: %w", u.path, err)
			break
		}
		prepared = append(prepared, r)
	}

	for _, r := range prepared {
		if failure == nil {
			failure = r.Commit()
		} else {
			failure = errors.Join(failure, r.Discard())
		}
		if failure == nil && r.OwnerErr != nil {
			lostOwners = append(lostOwners, r.OwnerErr)
		}
	}
	return lostOwners, failure
}

func (u fileUpdate) isApplied() bool {
	old, err := smallfile.Read(u.path, maxTokensFileBytes)
	return err == nil && bytes.Equal(old, u.data)
}

func (u fileUpdate) prepare() (*userfile.Replacement, error) {
	if err := os.MkdirAll(filepath.Dir(u.path), 0o755); err != nil {
		return nil, err
	}

	r, err := userfile.Prepare(u.path, u.mode)
	if err != nil {
		return nil, err
	}
	return r, r.Fill(u.data)
}
