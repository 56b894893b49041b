package devcluster

import (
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

// Process is a process that this program has started, running or ended.
type Process struct {
	cmd  *exec.Cmd
	done chan struct{} // closed when it has ended and its output is complete
	err  error         // how it ended; read after done
}

// outputAfterEnd bounds the wait for output that a child of an ended process holds open.
const outputAfterEnd = 5 * time.Second

// Start starts cmd. What the process owns is closed in this order when it has ended, and also if it cannot be
// started. Somebody has to end the process.
func Start(cmd *exec.Cmd, owned ...io.Closer) (*Process, error) {
	if cmd.WaitDelay == 0 {
		cmd.WaitDelay = outputAfterEnd
	}
	p := &Process{cmd: cmd, done: make(chan struct{})}
	err := cmd.Start()
	if err != nil {
		return nil, errors.Join(err, closeAll(owned))
	}
	go func() { // ends with the process; done tells
		defer close(p.done)
		p.err = cmd.Wait()
		_ = closeAll(owned) // the process does not need them any more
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

// Pid returns the process's id.
func (p *Process) Pid() int { return p.cmd.Process.Pid }

// Done returns a channel that is closed when the process has ended.
func (p *Process) Done() <-chan struct{} { return p.done }

// Running reports whether the process has not ended. One that is paused has not.
func (p *Process) Running() bool {
	select {
	case <-p.done:
		return false
	default:
		return true
	}
}

// Ended says how the process ended, such as "exit status 0" or "signal: killed". It waits for the end.
func (p *Process) Ended() string {
	<-p.done
	if p.err == nil {
		return "exit status 0"
	}
	return p.err.Error()
}

// ExitCode returns the exit code, -1 if a signal ended the process. It waits for the end.
func (p *Process) ExitCode() int {
	<-p.done
	return p.cmd.ProcessState.ExitCode()
}

// Signal sends a signal. That the process has ended is an os.ErrProcessDone.
func (p *Process) Signal(s os.Signal) error { return p.cmd.Process.Signal(s) }

// EndsWithin waits for the end, and reports whether it came in time.
func (p *Process) EndsWithin(limit time.Duration) bool {
	timer := time.NewTimer(limit)
	defer timer.Stop()
	select {
	case <-p.done:
		return true
	case <-timer.C:
		return false
	}
}

// Kill ends the process at once and waits until it is gone. It may be called again.
func (p *Process) Kill() {
	_ = p.Signal(syscall.SIGKILL) // it may have ended already
	<-p.done
}

// AskToStop asks the process to end in order, also if it is paused. It does not wait.
func (p *Process) AskToStop() {
	_ = p.Signal(syscall.SIGTERM) // it may have ended already
	_ = p.Signal(syscall.SIGCONT) // a paused process hears nothing else
}

const (
	// pausedWithin bounds the wait for a process to stand still. It takes as long as its threads need to
	// leave the kernel.
	pausedWithin = 10 * time.Second
	pausedPoll   = time.Millisecond
)

// Pause stops the process in its tracks until Resume. Its connections stay open. It returns when the process
// stands still, where the system has /proc to tell.
func (p *Process) Pause() error {
	if err := p.Signal(syscall.SIGSTOP); err != nil {
		return err
	}
	tick := time.NewTicker(pausedPoll)
	defer tick.Stop()
	limit := time.After(pausedWithin)
	for {
		stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", p.Pid()))
		if err != nil || standsStill(string(stat)) {
			return nil
		}
		select {
		case <-tick.C:
		case <-p.done:
			return os.ErrProcessDone
		case <-limit:
			return fmt.Errorf("the process has not paused after %v", pausedWithin)
		}
	}
}

// standsStill reads a line of /proc/PID/stat: PID (COMMAND) STATE ... The command may hold anything.
func standsStill(stat string) bool {
	return strings.HasPrefix(stat[strings.LastIndexByte(stat, ')')+1:], " T")
}

// Resume lets a paused process go on.
func (p *Process) Resume() error { return p.Signal(syscall.SIGCONT) }

// Wipe deletes the objects of a node that does not run, as if their disk had been lost. Its identity and the ring
// stay, so it comes back as the member that it was. dir is its data directory.
func Wipe(dir string) error { return os.RemoveAll(filepath.Join(dir, "objects")) }
