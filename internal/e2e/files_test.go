package e2e

import (
	"errors"
	"os"
	"os/exec"
	"testing"
)

// errStillRunning is what checks say of a process that should have ended.
var errStillRunning = errors.New("it is still running")

// readDir returns the names in a directory.
func readDir(t *testing.T, dir string) (names []string) {
	t.Helper()
	entries, err := os.ReadDir(dir)
	if err != nil {
		t.Fatal(err)
	}
	for _, e := range entries {
		names = append(names, e.Name())
	}
	return names
}

// copyPrograms copies a file or a tree from which something is to be run. Another process writes the copy: a child that is
// forked while the test has a file open for writing keeps it so for a while, and to run it fails with "text file busy".
func copyPrograms(t *testing.T, from, to string) {
	t.Helper()
	if out, err := exec.CommandContext(t.Context(), "cp", "-RL", from, to).CombinedOutput(); err != nil {
		t.Fatalf("copy %s: %v: %s", from, err, out)
	}
}
