package storagetest

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"
)

// MainOnDisk implements TestMain for a package that simulates power failures. If the temporary directory is in memory, where
// nothing is ever synced, the tests get a directory on a disk instead. If there is no such directory, the tests that need
// a disk skip with that reason.
func MainOnDisk(m *testing.M) {
	cache, _ := os.UserCacheDir() // Without a home directory, this candidate is empty and fails.
	source, _ := os.Getwd()
	if dir := findDisk(cmp.Or(os.Getenv("GOTMPDIR"), os.TempDir()), "/var/tmp", cache, source); dir != "" {
		// T.TempDir prefers this variable to TMPDIR.
		if err := os.Setenv("GOTMPDIR", dir); err != nil {
			fmt.Fprintln(os.Stderr, "select a temporary directory:", err)
			os.Exit(1)
		}
	}
	m.Run()
}

// findDisk returns the first of the directories that is writable and reports its unsynced pages, or "".
func findDisk(dirs ...string) string {
	for _, dir := range dirs {
		if _, err := dirtyPages(dir); err != nil {
			continue
		}
		if probe, err := os.MkdirTemp(dir, "cartwheel-"); err == nil && os.Remove(probe) == nil {
			return dir
		}
	}
	return ""
}

// CheckSupport returns nil if CrashCopy can copy every store in dir. Otherwise its error wraps errors.ErrUnsupported,
// unless dir is not writable.
func CheckSupport(dir string) error {
	if _, err := dirtyPages(dir); err != nil {
		return err
	}
	probe := filepath.Join(dir, "probe")
	if err := os.WriteFile(probe, nil, 0o600); err != nil {
		return err
	}
	_, err := hasDirtyPages(probe)
	return errors.Join(err, os.Remove(probe))
}
