package devcluster

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"time"
)

// Process is a child process, which may be running or may have exited.
type Process struct {
	cmd  *exec.Cmd
	done chan struct{} // closed when the process has exited and its output is copied
	err  error         // the result of cmd.Wait; read it only after done is closed
}

// outputWaitDelay limits the wait for output after a process has exited, in case one of its
// children keeps the pipe open.
const outputWaitDelay = 5 * time.Second

// Start starts cmd. It closes the owned resources, in order, when the process exits or if it cannot
// be started. The caller is responsible for stopping the process.
func Start(cmd *exec.Cmd, owned ...io.Closer) (*Process, error) {
	cmd.WaitDelay = cmp.Or(cmd.WaitDelay, outputWaitDelay)
	p := &Process{cmd: cmd, done: make(chan struct{})}
	err := cmd.Start()
	if err != nil {
		return nil, errors.Join(err, closeAll(owned))
	}
	go func() { // closes p.done when the process has exited
		defer close(p.done)
		p.err = cmd.Wait()
		_ = closeAll(owned) // the process has exited, so errors do not matter
	}()
	return p, nil
}

func closeAll(owned []io.Closer) error {
	var errs []error
	for _, c := range owned {
		errs = append(errs, c.Close())
	}
	return errors.Join(errs...)
}

// Pid returns the process id.
func (p *Process) Pid() int { return p.cmd.Process.Pid }

// Done returns a channel that is closed when the process has exited.
func (p *Process) Done() <-chan struct{} { return p.done }

// Running reports whether the process has not exited yet. A paused process counts as running.
func (p *Process) Running() bool {
	select {
	case <-p.done:
		return false
	default:
		return true
	}
}

// ExitStatus waits for the process to exit, and describes how it did, such as "exit status 0" or
// "signal: killed".
func (p *Process) ExitStatus() string {
	<-p.done
	if p.err == nil {
		return "exit status 0"
	}
	return p.err.Error()
}

// ExitCode waits for the process to exit, and returns its exit code, or -1 if a signal terminated
// it.
func (p *Process) ExitCode() int {
	<-p.done
	return p.cmd.ProcessState.ExitCode()
}

// Signal sends a signal to the process. It returns os.ErrProcessDone if the process has exited.
func (p *Process) Signal(s os.Signal) error { return p.cmd.Process.Signal(s) }

// ExitsWithin waits up to limit for the process to exit, and reports whether it did.
func (p *Process) ExitsWithin(limit time.Duration) bool {
	select {
	case <-p.done:
		return true
	case <-time.After(limit):
		return false
	}
}

// Kill sends SIGKILL and waits for the process to exit. It may be called more than once.
func (p *Process) Kill() {
	_ = p.Signal(syscall.SIGKILL) // the process may have exited already
	<-p.done
}

// RequestStop asks the process to shut down gracefully, even if it is paused. It does not wait.
func (p *Process) RequestStop() {
	_ = p.Signal(syscall.SIGTERM) // the process may have exited already
	_ = p.Signal(syscall.SIGCONT) // a paused process handles SIGTERM only after it resumes
}

const (
	// pauseTimeout limits the wait for SIGSTOP to take effect, which happens only when the
	// process's threads leave the kernel.
	pauseTimeout      = 10 * time.Second
	pausePollInterval = time.Millisecond
)

// Pause freezes the process with SIGSTOP until Resume is called. Its connections stay open. On
// systems with /proc, Pause returns only when the process has stopped.
func (p *Process) Pause() error {
	if err := p.Signal(syscall.SIGSTOP); err != nil {
		return err
	}
	limit := time.After(pauseTimeout)
	for {
		stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", p.Pid()))
		if err != nil || isStoppedState(string(stat)) {
			return nil
		}
		select {
		case <-time.After(pausePollInterval):
		case <-p.done:
			return os.ErrProcessDone
		case <-limit:
			return fmt.Errorf("the process has not paused after %v", pauseTimeout)
		}
	}
}

// isStoppedState reports whether the contents of /proc/PID/stat show a stopped process. The format
// is "PID (COMMAND) STATE ...", and COMMAND may contain any character.
func isStoppedState(stat string) bool {
	return strings.HasPrefix(stat[strings.LastIndexByte(stat, ')')+1:], " T")
}

// Resume continues a paused process.
func (p *Process) Resume() error { return p.Signal(syscall.SIGCONT) }

// Wipe deletes the objects in the data directory dir of a stopped node, as if their disk had been
// lost. The node keeps its identity and its ring, so it returns as the same member.
func Wipe(dir string) error { return os.RemoveAll(filepath.Join(dir, "objects")) }
