package e2e

import (
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"syscall"
	"time"
)

// sweepDirEnv is the environment variable that makes the test binary act as a sweeper. Its value is
// the lab's directory.
const sweepDirEnv = "CARTWHEEL_E2E_SWEEP"

// sweeper is a helper process that cleans up even if the test process is killed or crashes. It
// waits on a pipe that closes when the test process exits. It then kills the lab's remaining
// processes and removes the lab's directory.
type sweeper struct {
	cmd  *exec.Cmd
	pipe io.Closer // the write end, which the test process holds
}

// startSweeper starts the test binary again as a sweeper: a process that kills the programs below
// dir and removes dir when the test process exits. The binary must call [RunIfSweeper] before it
// does anything else.
func startSweeper(dir string) (*sweeper, error) {
	self, err := os.Executable()
	if err != nil {
		return nil, fmt.Errorf("find the test binary: %w", err)
	}
	s := &sweeper{cmd: exec.Command(self)}
	s.cmd.Env = append(os.Environ(), sweepDirEnv+"="+dir)
	s.cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true} // Ctrl-C must not reach the sweeper.
	if s.pipe, err = s.cmd.StdinPipe(); err != nil {
		return nil, fmt.Errorf("start the sweeper: %w", err)
	}
	if err := s.cmd.Start(); err != nil {
		return nil, fmt.Errorf("start the sweeper: %w", err)
	}
	return s, nil
}

// cleanUp makes the sweeper process kill the lab's remaining processes and remove the lab's
// directory now, and waits until the sweeper has exited.
func (s *sweeper) cleanUp() error {
	if err := errors.Join(s.pipe.Close(), s.cmd.Wait()); err != nil {
		return fmt.Errorf("sweep: %w", err)
	}
	return nil
}

// RunIfSweeper returns immediately in a normal test process. In the cleanup process that [NewLab]
// starts, it waits until the test process exits or closes the pipe. It then kills the lab's
// remaining processes, removes the lab's directory, and exits.
func RunIfSweeper() {
	dir := os.Getenv(sweepDirEnv)
	if dir == "" {
		return
	}
	_, _ = io.Copy(io.Discard, os.Stdin) // Both EOF and an error mean that the tests are over.
	for deadline := time.Now().Add(ShortTimeout); time.Now().Before(deadline); time.Sleep(20 * time.Millisecond) {
		pids := findProcesses(dir)
		if len(pids) == 0 {
			break
		}
		for _, pid := range pids {
			_ = syscall.Kill(pid, syscall.SIGKILL) // The process may already have exited.
		}
	}
	if err := os.RemoveAll(dir); err != nil {
		os.Exit(1) // The sweeper has no output to which it could report the error.
	}
	os.Exit(0)
}
