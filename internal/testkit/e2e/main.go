package e2e

import (
	"errors"
	"flag"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"strconv"
	"testing"
)

// Main implements TestMain for every package of end-to-end tests. It builds the binary once, stores
// the lab in *lab, runs the tests and cleans up after them. With -short it runs nothing.
func Main(m *testing.M, lab **Lab) {
	RunIfSweeper()

	// These tests mostly wait for other processes, so at least four run at once, unless -parallel says otherwise.
	parallel := max(4, runtime.GOMAXPROCS(0))
	if err := flag.Set("test.parallel", strconv.Itoa(parallel)); err != nil {
		panic(err)
	}

	flag.Parse()
	if testing.Short() {
		fmt.Println("-short skips the end-to-end tests, because they start real processes")
		return
	}
	code, err := runTests(m, lab)
	if err != nil {
		fmt.Fprintln(os.Stderr, "FAIL:", err)
		code = 1
	}
	os.Exit(code)
}

// runTests builds a lab, stores it in *lab, points TMPDIR into it, runs the tests and closes the
// lab. It returns the tests' exit code.
func runTests(m *testing.M, lab **Lab) (code int, err error) {
	root, err := findRoot()
	if err != nil {
		return 0, err
	}
	l, err := NewLab(root)
	if err != nil {
		return 0, err
	}
	// The tests' temporary directories are inside the lab's, so that the sweeper removes them even if the tests are killed.
	if err := os.Setenv("TMPDIR", l.TempDir()); err != nil {
		return 0, errors.Join(err, l.Close())
	}
	*lab = l
	code = m.Run()
	if err := l.Close(); err != nil {
		return code, fmt.Errorf("after all tests: %w", err)
	}
	return code, nil
}

// findRoot returns the nearest directory with a go.mod, starting at the working directory.
func findRoot() (string, error) {
	dir, err := os.Getwd()
	if err != nil {
		return "", fmt.Errorf("find the repository: %w", err)
	}
	for {
		_, err := os.Stat(filepath.Join(dir, "go.mod"))
		if err == nil {
			return dir, nil
		}
		if !errors.Is(err, fs.ErrNotExist) || dir == filepath.Dir(dir) {
			return "", fmt.Errorf("find the repository: %w", err)
		}
		dir = filepath.Dir(dir)
	}
}
