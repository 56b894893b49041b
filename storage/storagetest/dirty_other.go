//go:build !linux

package storagetest

import (
	"errors"
	"fmt"
)

// dirtyPages always fails with errors.ErrUnsupported, because only Linux reports unsynced pages.
func dirtyPages(dir string) (map[string]int, error) {
	return nil, fmt.Errorf("unsynced pages of %s: %w", dir, errors.ErrUnsupported)
}

func hasDirtyPages(string) (bool, error) { return false, errors.ErrUnsupported }
