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

// mendedTest names, in the environment, the file of a test that this one has built and become.
const mendedTest = "CARTWHEEL_MENDED_TEST"

// TestMain runs the tests on the mended source of Badger. "make test" builds them so; a plain "go test"
// does not, and then builds them again and goes on as the result.
func TestMain(m *testing.M) {
	if !Patched() {
		fmt.Fprintln(os.Stderr, "storage: cannot run with the mended source of Badger:", becomeMended())
		os.Exit(1)
	}
	built := os.Getenv(mendedTest)
	os.Unsetenv(mendedTest) // not for the children of tests
	code := m.Run()
	if built != "" {
		os.RemoveAll(filepath.Dir(built))
	}
	os.Exit(code)
}

// becomeMended returns only if it fails.
func becomeMended() error {
	flag, err := exec.Command("go", "run", "../internal/devtools/badgerpatch").Output()
	if err != nil {
		return fmt.Errorf("mend: %w", err)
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
	return syscall.Exec(built, append([]string{built}, os.Args[1:]...), append(os.Environ(), mendedTest+"="+built))
}
