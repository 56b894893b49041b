package e2e

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"syscall"
	"testing"
)

// TestSweeper lets the pipe close as it does when the tests are killed: nothing that they had
// started goes on, not even what is paused, and nothing stays on disk.
func TestSweeper(t *testing.T) {
	t.Parallel()
	if !HasProc() {
		t.Skip("without /proc the sweeper does not find the processes that are left")
	}
	dir := filepath.Join(lab.Temp(), "swept")
	mine := &Lab{dir: dir, Binary: filepath.Join(dir, "bin", "cartwheel")}
	if err := errors.Join(os.MkdirAll(filepath.Dir(mine.Binary), 0o755), os.Mkdir(mine.Temp(), 0o755), os.Link(lab.Binary, mine.Binary)); err != nil {
		t.Fatal(err)
	}
	s, err := startSweeper(dir)
	if err != nil {
		t.Fatal(err)
	}
	dev := mine.Start(t, Command{Args: []string{"dev", "--port", strconv.Itoa(lab.Port(t, DevOffsets(3)...))}})
	Until(t, ShortTimeout, "dev is ready", func() error { return dev.Stdout.Has("\nready") })
	dev.Signal(syscall.SIGSTOP)
	if n := len(running(dir)); n != 4 {
		t.Errorf("%d processes run, want dev and three nodes", n)
	}
	if err := s.sweep(); err != nil {
		t.Error(err)
	}
	dev.Wait(t, ShortTimeout)
	if left := running(dir); len(left) > 0 {
		t.Errorf("processes are left: %v", left)
	}
	if _, err := os.Stat(dir); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("%s is still there: %v", dir, err)
	}
}
