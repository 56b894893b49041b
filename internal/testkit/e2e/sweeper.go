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

// sweepVariable names the directory of a lab to the process that sweeps it.
const sweepVariable = "CARTWHEEL_E2E_SWEEP"

// sweeper is a process that outlives the tests, whatever ends them: a time limit, a signal, a
// crash. It waits until they are gone, which closes a pipe, then kills what they have left running
// and removes what they have left on disk.
type sweeper struct {
	cmd   *exec.Cmd
	tests io.Closer // the pipe's end that the tests hold
}

// startSweeper starts this program once more, which must begin with [Sweep].
func startSweeper(dir string) (*sweeper, error) {
	self, err := os.Executable()
	if err != nil {
		return nil, fmt.Errorf("find the program of the tests: %w", err)
	}
	s := &sweeper{cmd: exec.Command(self)}
	s.cmd.Env = append(os.Environ(), sweepVariable+"="+dir)
	s.cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true} // Ctrl-C is for the tests
	if s.tests, err = s.cmd.StdinPipe(); err != nil {
		return nil, fmt.Errorf("start the sweeper: %w", err)
	}
	if err := s.cmd.Start(); err != nil {
		return nil, fmt.Errorf("start the sweeper: %w", err)
	}
	return s, nil
}

// sweep has the sweeper do its work now, and returns when it has.
func (s *sweeper) sweep() error {
	if err := errors.Join(s.tests.Close(), s.cmd.Wait()); err != nil {
		return fmt.Errorf("sweep: %w", err)
	}
	return nil
}

// Sweep does nothing in the process of the tests. In that of their sweeper it waits for their end,
// cleans up after them and ends the process.
func Sweep() {
	dir := os.Getenv(sweepVariable)
	if dir == "" {
		return
	}
	_, _ = io.Copy(io.Discard, os.Stdin) // end or error: the tests have gone
	for end := time.Now().Add(ShortTimeout); time.Now().Before(end); time.Sleep(20 * time.Millisecond) {
		pids := running(dir)
		if len(pids) == 0 {
			break
		}
		for _, pid := range pids {
			_ = syscall.Kill(pid, syscall.SIGKILL) // it may have ended just now
		}
	}
	if err := os.RemoveAll(dir); err != nil {
		os.Exit(1) // nobody is left who could be told more
	}
	os.Exit(0)
}
