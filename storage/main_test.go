package storage

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime/debug"
	"slices"
	"strings"
	"syscall"
	"testing"
)

// patchedTestEnv is the environment variable with the path of the rebuilt test binary, which
// TestMain deletes afterwards.
const patchedTestEnv = "CARTWHEEL_PATCHED_TEST"

// TestMain runs the tests with the patched Badger. "make test" builds them that way. A plain "go
// test" does not, so TestMain then rebuilds the test binary and executes it.
func TestMain(m *testing.M) {
	if !Patched() {
		fmt.Fprintln(os.Stderr, "storage: cannot run with the patched Badger:", execPatchedTests())
		os.Exit(1)
	}
	built := os.Getenv(patchedTestEnv)
	os.Unsetenv(patchedTestEnv) // Child processes of tests must not inherit the variable.
	code := m.Run()
	if built != "" {
		os.RemoveAll(filepath.Dir(built))
	}
	os.Exit(code)
}

// execPatchedTests builds the tests with the patched Badger, and replaces this process with the
// result. It returns only on an error.
func execPatchedTests() error {
	flag, err := exec.Command("go", "run", "../internal/devtools/badgerpatch").Output()
	if err != nil {
		return fmt.Errorf("patch Badger: %w", err)
	}
	dir, err := os.MkdirTemp("", "cartwheel-storage-")
	if err != nil {
		return err
	}
	built := filepath.Join(dir, "storage.test")
	args := []string{"test", "-c", "-vet=off", "-o", built}
	if info, ok := debug.ReadBuildInfo(); ok &&
		slices.Contains(info.Settings, debug.BuildSetting{Key: "-race", Value: "true"}) {
		args = append(args, "-race")
	}
	build := exec.Command("go", args...)
	build.Env = append(os.Environ(), "GOFLAGS="+strings.TrimSpace(os.Getenv("GOFLAGS")+" "+string(flag)))
	if out, err := build.CombinedOutput(); err != nil {
		os.RemoveAll(dir)
		return fmt.Errorf("build: %w\n%s", err, out)
	}
	return syscall.Exec(built, append([]string{built}, os.Args[1:]...), append(os.Environ(), patchedTestEnv+"="+built))
}
