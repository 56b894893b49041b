package datacmd

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"runtime"
	"slices"
	"sync"
	"syscall"
	"time"
)

// groupPollInterval is the time between two checks for processes that have outlived the command.
const groupPollInterval = 200 * time.Millisecond

// supervisor runs a command in a new session, and thus in a new process group. The session has no controlling terminal, so a
// prompt on /dev/tty fails instead of stopping the command for good.
type supervisor struct {
	// When stop is closed, the session gets SIGTERM. It then gets SIGKILL when the command has exited, or after grace.
	stop  <-chan struct{}
	grace time.Duration
	// lingering is called once if processes of the session outlive the command.
	lingering func(session int)
}

// run starts child unless ctx is done, passes signals on to its session, and waits until the whole session has exited. It returns
// the child's exit code as a shell reports it.
func (v supervisor) run(ctx context.Context, child *exec.Cmd) (code int, err error) {
	signals := catchSignals()
	defer signal.Stop(signals)
	if err := ctx.Err(); err != nil {
		return 0, err
	}
	return v.runGroup(child, signals)
}

// catchSignals returns a channel with the signals that must not end or suspend the supervision. Signals are dropped while
// the channel is full.
func catchSignals() chan os.Signal {
	signals := make(chan os.Signal, 8)
	for _, s := range []os.Signal{syscall.SIGINT, syscall.SIGTERM, syscall.SIGHUP, syscall.SIGQUIT, syscall.SIGUSR1, syscall.SIGUSR2, syscall.SIGTSTP} {
		if !signal.Ignored(s) { // for example, by nohup
			signal.Notify(signals, s)
		}
	}
	return signals
}

// runGroup is run with a given source of signals.
func (v supervisor) runGroup(child *exec.Cmd, signals <-chan os.Signal) (code int, err error) {
	// Linux signals the child when the thread that has started it exits, so that thread must not serve other goroutines.
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	child.SysProcAttr, child.WaitDelay = childAttributes(), time.Second
	session, err := startSession(child)
	if err != nil {
		return 0, fmt.Errorf("start the command: %w", err)
	}
	defer func() { err = errors.Join(err, session.close()) }()

	exited := make(chan commandResult, 1)
	go func() { exited <- session.waitForCommand() }()
	var graceEnded, poll <-chan time.Time
	var hasExited, wasInterrupted, hasReported bool
	for {
		select {
		case s := <-signals:
			interrupts := s == syscall.SIGINT || s == syscall.SIGTERM
			switch {
			case s == syscall.SIGTSTP: // It would suspend the supervision while the child continues.
			case interrupts && wasInterrupted && hasExited: // The background jobs of a shell ignore SIGINT.
				signalSession(session, syscall.SIGKILL)
			default:
				signalSession(session, s.(syscall.Signal))
			}
			wasInterrupted = wasInterrupted || interrupts
		case <-v.stop:
			signalSession(session, syscall.SIGTERM)
			v.stop, graceEnded = nil, time.After(v.grace)
		case <-graceEnded:
			signalSession(session, syscall.SIGKILL)
		case result := <-exited:
			code, err = result.code, result.err
			hasExited, poll = true, time.Tick(groupPollInterval)
		case <-poll:
			if !hasReported && isSessionRunning(session) {
				hasReported = true
				v.lingering(session.id)
			}
		}
		switch {
		case !hasExited:
		case graceEnded != nil:
			signalSession(session, syscall.SIGKILL)
			return code, err
		case !isSessionRunning(session):
			return code, err
		}
	}
}

// processSession identifies the session of a command, and the process group in which the command has started.
type processSession struct {
	id, commandGroup int
	leader           *os.File // the socket to the session's leader, or nil if the command is the leader
	waitForLeader    func() error
}

// commandResult has a command's exit code as a shell reports it, unless waiting for the command has failed.
type commandResult struct {
	code int
	err  error
}

// waitForCommand blocks until the command has exited. If the leader exits without a report, its own exit code counts.
func (s processSession) waitForCommand() (result commandResult) {
	if s.leader != nil {
		if _, err := fmt.Fscanln(s.leader, &result.code); err == nil {
			return result
		}
	}

	result.code, result.err = exitCodeOf(s.waitForLeader())
	return result
}

// close makes the leader exit, and waits for that.
func (s processSession) close() error {
	if s.leader == nil {
		return nil
	}

	closeErr := s.leader.Close()
	_, waitErr := exitCodeOf(s.waitForLeader())
	return errors.Join(closeErr, waitErr)
}

// startLeader starts a child that has childAttributes.
func startLeader(child *exec.Cmd) (processSession, error) {
	if err := child.Start(); err != nil {
		return processSession{}, err
	}
	return processSession{id: child.Process.Pid, commandGroup: child.Process.Pid, waitForLeader: sync.OnceValue(child.Wait)}, nil
}

// isSessionRunning reports whether a process of the session has not exited yet. It checks the command's group first, so that
// it does not miss a process that is just leaving that group.
func isSessionRunning(session processSession) bool {
	return isGroupRunning(session.commandGroup) || slices.ContainsFunc(listOtherGroups(session), isGroupRunning)
}

// signalSession sends a signal to all process groups of a session.
func signalSession(session processSession, s syscall.Signal) {
	signalGroup(session.commandGroup, s)
	for _, group := range listOtherGroups(session) {
		signalGroup(group, s)
	}
}

// signalGroup sends a signal to a process group, and resumes its stopped processes, which could not handle the signal otherwise.
func signalGroup(group int, s syscall.Signal) {
	// Kill fails only if no process of the group is left that this process may signal.
	_ = syscall.Kill(-group, s)
	_ = syscall.Kill(-group, syscall.SIGCONT)
}

// exitCodeOf converts the result of waiting for a command into its exit code, which is 128 plus the number of the signal
// if a signal has ended it.
func exitCodeOf(err error) (int, error) {
	failure, ok := errors.AsType[*exec.ExitError](err)
	if !ok {
		return 0, err
	}
	if status, ok := failure.Sys().(syscall.WaitStatus); ok && status.Signaled() {
		return 128 + int(status.Signal()), nil
	}
	return failure.ExitCode(), nil
}
