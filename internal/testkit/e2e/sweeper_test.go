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

// The test closes the pipe, as the death of the test process would. The sweeper must then kill all
// processes, even paused ones, and remove the directory.
func TestSweeperKillsProcessesAndRemovesFiles(t *testing.T) {
	t.Parallel()
	if !HasProc() {
		t.Skip("without /proc the sweeper does not find the processes that are left")
	}
	dir := filepath.Join(lab.TempDir(), "swept")
	sweptLab := &Lab{dir: dir, Binary: filepath.Join(dir, "bin", "cartwheel")}
	if err := errors.Join(os.MkdirAll(filepath.Dir(sweptLab.Binary), 0o755), os.Mkdir(sweptLab.TempDir(), 0o755), os.Link(lab.Binary, sweptLab.Binary)); err != nil {
		t.Fatal(err)
	}
	s, err := startSweeper(dir)
	if err != nil {
		t.Fatal(err)
	}
	dev := sweptLab.Start(t, Command{Args: []string{"dev", "--port", strconv.Itoa(lab.AllocatePorts(t, DevPortOffsets(3)...))}})
	Eventually(t, ShortTimeout, "dev is ready", func() error { return dev.Stdout.CheckContains("\nready") })
	dev.Signal(syscall.SIGSTOP)
	if n := len(findProcesses(dir)); n != 4 {
		t.Errorf("%d processes are running, want dev and three nodes", n)
	}
	if err := s.cleanUp(); err != nil {
		t.Error(err)
	}
	dev.Wait(t, ShortTimeout)
	if left := findProcesses(dir); len(left) > 0 {
		t.Errorf("processes are left: %v", left)
	}
	if _, err := os.Stat(dir); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("%s is still there: %v", dir, err)
	}
}
