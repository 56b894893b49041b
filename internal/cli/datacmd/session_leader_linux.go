package datacmd

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strconv"
	"syscall"

	"golang.org/x/sys/unix"

	"cartwheel/internal/cli/exit"
)

const (
	// ownBinary stays valid if an upgrade replaces the file while "lock" waits.
	ownBinary = "/proc/self/exe"
	// leaderFlag is followed by the arguments of leadSession.
	leaderFlag = "--lead-session"
	// minPipeDescriptor is above the descriptors that os/exec overwrites while it starts a process.
	minPipeDescriptor = 100
)

// The leader runs instead of main, so that every binary with this package can be its own leader. It also stays on the main
// thread here, whose exit kills the command.
func init() {
	if len(os.Args) > 4 && os.Args[1] == leaderFlag {
		code, err := leadSession(os.Args[2], os.Args[3], os.Args[4:])
		if err != nil {
			code = exit.Report(os.Stderr, err)
		}
		os.Exit(code)
	}
}

// startSession starts child, and blocks until the command runs. A session leader cannot call setpgid, so child becomes a copy
// of this program, which leads the session and exits with the command's code. Without /proc, the command is the leader.
func startSession(child *exec.Cmd) (processSession, error) {
	if _, err := os.Stat(ownBinary); err != nil {
		return startLeader(child)
	}
	r, w, err := os.Pipe()
	if err != nil {
		return processSession{}, err
	}
	defer r.Close()
	// The leader inherits this copy. ExtraFiles would replace descriptor 3, which a script may pass to the command.
	fd, err := unix.FcntlInt(w.Fd(), unix.F_DUPFD, minPipeDescriptor)
	if err := errors.Join(err, w.Close()); err != nil {
		return processSession{}, err
	}
	child.Path, child.Args = ownBinary, append([]string{os.Args[0], leaderFlag, strconv.Itoa(fd), child.Path}, child.Args...)
	session, err := startLeader(child)
	_ = unix.Close(fd) // Closing a pipe cannot fail.
	if err == nil {
		_, _ = fmt.Fscanln(r, &session.commandGroup) // A leader that cannot start the command reports that itself, and exits.
	}
	return session, err
}

// leadSession runs a command in a new process group, writes the group's id to the descriptor with the number pipe, and returns
// the command's exit code as a shell reports it. args starts with the command's name.
func leadSession(pipe, path string, args []string) (code int, err error) {
	fd, err := strconv.Atoi(pipe)
	if err != nil {
		return 0, fmt.Errorf("parse the argument of %s: %w", leaderFlag, err)
	}
	unix.CloseOnExec(fd)
	catchSignals() // The supervisor signals the command itself. Ignored signals would be inherited.
	command := &exec.Cmd{Path: path, Args: args, Stdin: os.Stdin, Stdout: os.Stdout, Stderr: os.Stderr,
		SysProcAttr: &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL}}
	if err := command.Start(); err != nil {
		return 0, fmt.Errorf("start the command: %w", err)
	}
	if _, err := fmt.Fprintln(os.NewFile(uintptr(fd), "pipe"), command.Process.Pid); err != nil {
		return 0, fmt.Errorf("report the command's process id: %w", err)
	}
	return exitCodeOf(command.Wait())
}
