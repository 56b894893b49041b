package devcluster

import (
	"fmt"
	"os"
	"os/exec"
	"syscall"
)

// tempDir is a temporary data directory that is removed however this program exits, also after SIGKILL, SIGHUP or SIGPIPE.
//
// A shell waits for the end of a pipe and then removes the directory. This program and every node hold the write end of
// the pipe, so the shell continues only after all of them have exited. On a system without a shell, only remove deletes
// the directory.
type tempDir struct {
	path    string
	inUse   *os.File // the write end of the pipe; nil without a shell
	cleaner *Process
}

// newTempDir creates a temporary directory, and starts a /bin/sh cleanup process that removes the
// directory after this program and all nodes have exited. It also succeeds if that process cannot
// be started.
func newTempDir() (*tempDir, error) {
	path, err := os.MkdirTemp("", "cartwheel-dev-")
	if err != nil {
		return nil, fmt.Errorf("%w; set TMPDIR to a writable directory", err)
	}
	d := &tempDir{path: path}
	readEnd, writeEnd, err := os.Pipe()
	if err != nil {
		d.remove()
		return nil, err
	}
	defer readEnd.Close()
	cmd := exec.Command("/bin/sh", "-c", `read -r line; rm -rf -- "$1"`, "cartwheel-cleanup", path)
	cmd.Stdin = readEnd
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true} // so that the terminal's signals do not reach the shell
	if d.cleaner, err = Start(cmd); err != nil {
		_ = writeEnd.Close() // nothing was written
		return d, nil
	}
	d.inUse = writeEnd
	return d, nil
}

// keepFor keeps the directory until the process of cmd, which has not been started, has exited. A nil d does nothing.
func (d *tempDir) keepFor(cmd *exec.Cmd) {
	if d != nil && d.inUse != nil {
		cmd.ExtraFiles = append(cmd.ExtraFiles, d.inUse)
	}
}

// remove deletes the directory, and kills the cleanup process that newTempDir started.
func (d *tempDir) remove() {
	_ = os.RemoveAll(d.path) // the caller is exiting, and could do nothing about an error
	if d.inUse != nil {
		d.cleaner.Kill()
		_ = d.inUse.Close() // nothing was written
	}
}
