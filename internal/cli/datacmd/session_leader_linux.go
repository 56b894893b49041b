package datacmd

import (
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"slices"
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
	// minSocketDescriptor is above the descriptors that os/exec overwrites while it starts a process.
	minSocketDescriptor = 100
)

// The leader runs instead of main, so that every binary with this package can be its own leader. It also stays on the main
// thread here, whose exit kills the command.
func init() {
	if len(os.Args) > 4 && os.Args[1] == leaderFlag {
		if err := leadSession(os.Args[2], os.Args[3], os.Args[4:]); err != nil {
			os.Exit(exit.Report(os.Stderr, err))
		}
		os.Exit(exit.OK)
	}
}

// startSession starts child, and blocks until the command runs. A session leader cannot call setpgid, so child becomes a copy
// of this program, which leads the session. Without /proc, the command is the leader.
func startSession(child *exec.Cmd) (processSession, error) {
	if _, err := os.Stat(ownBinary); err != nil {
		return startLeader(child)
	}

	ends, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return processSession{}, err
	}
	socket := os.NewFile(uintptr(ends[0]), "leader")

	// The leader inherits this copy. ExtraFiles would replace descriptor 3, which a script may pass to the command.
	fd, err := unix.FcntlInt(uintptr(ends[1]), unix.F_DUPFD, minSocketDescriptor)
	if err := errors.Join(err, unix.Close(ends[1])); err != nil {
		return processSession{}, errors.Join(err, socket.Close())
	}

	child.Path, child.Args = ownBinary, append([]string{os.Args[0], leaderFlag, strconv.Itoa(fd), child.Path}, child.Args...)
	child.SysProcAttr.Pdeathsig = 0 // The leader must outlive this process to kill the session.
	session, err := startLeader(child)
	_ = unix.Close(fd) // Closing a socket cannot fail.
	if err != nil {
		return processSession{}, errors.Join(err, socket.Close())
	}

	session.leader = socket
	_, _ = fmt.Fscanln(socket, &session.commandGroup) // A leader that cannot start the command reports that itself, and exits.
	return session, nil
}

// leadSession runs a command in a new process group. It writes the group's id, and later the command's exit code, to the socket
// with the given descriptor. When the supervisor closes that socket or is killed, leadSession kills the session and returns.
// args starts with the command's name.
func leadSession(descriptor, path string, args []string) error {
	fd, err := strconv.Atoi(descriptor)
	if err != nil {
		return fmt.Errorf("parse the argument of %s: %w", leaderFlag, err)
	}
	unix.CloseOnExec(fd)
	socket := os.NewFile(uintptr(fd), "supervisor")

	catchSignals() // The supervisor signals the command itself. Ignored signals would be inherited.
	command := &exec.Cmd{Path: path, Args: args, Stdin: os.Stdin, Stdout: os.Stdout, Stderr: os.Stderr,
		SysProcAttr: &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL}}
	if err := command.Start(); err != nil {
		return fmt.Errorf("start the command: %w", err)
	}

	// The socket fails only if the supervisor is gone, which also ends the read below.
	go func() {
		_, _ = fmt.Fprintln(socket, command.Process.Pid)
		code, err := exitCodeOf(command.Wait())
		if err != nil {
			code = exit.Report(os.Stderr, err)
		}
		_, _ = fmt.Fprintln(socket, code)
	}()
	_, _ = io.Copy(io.Discard, socket)

	killOwnSession()
	return nil
}

// killOwnSession kills all other process groups of the session that this process leads. It lists the groups repeatedly,
// because a process can create a group until it is killed.
func killOwnSession() {
	killed := map[int]bool{}
	for {
		groups := listOtherGroups(processSession{id: os.Getpid()})
		groups = slices.DeleteFunc(groups, func(group int) bool { return killed[group] })
		if len(groups) == 0 {
			return
		}

		for _, group := range groups {
			signalGroup(group, syscall.SIGKILL)
			killed[group] = true
		}
	}
}
