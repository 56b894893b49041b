package e2e

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"
)

// Lab has the binary under test and what all tests share. Make it with NewLab; Close it.
type Lab struct {
	Root   string       // of the repository
	Binary string       // the built command
	HTTP   *http.Client // for single requests, never over a proxy

	dir     string   // everything that the lab and its processes make
	sweeper *sweeper // nil for labs that share another one's directory

	// Where commands run and from where connections are made, if that is not where the test is.
	namespace string
	dial      func(ctx context.Context, network, addr string) (net.Conn, error)

	ports portAllocator
}

// Limits end what hangs, and nothing else: they are many times what a slow machine needs that is
// busy with other things. How long something takes is not for a test to judge.
const (
	soon    = 2 * time.Minute  // an answer, a start, an end, what the nodes do by themselves; more than a node gives any request
	inWhole = 10 * time.Minute // a build, a load, a benchmark, a session
)

// NewLab builds the binary of the repository at root, statically as "make build" does.
func NewLab(root string) (*Lab, error) {
	root, err := filepath.Abs(root)
	if err != nil {
		return nil, fmt.Errorf("find the repository: %w", err)
	}
	dir, err := os.MkdirTemp("", "cartwheel-e2e-")
	if err != nil {
		return nil, fmt.Errorf("make the lab's directory: %w", err)
	}
	l := &Lab{
		Root: root, Binary: filepath.Join(dir, "bin", "cartwheel"), dir: dir,
		HTTP: &http.Client{Timeout: soon, Transport: &http.Transport{DisableCompression: true}},
	}
	if err := os.Mkdir(l.Temp(), 0o755); err != nil {
		return nil, errors.Join(fmt.Errorf("make the lab's directory: %w", err), os.RemoveAll(dir))
	}
	if l.sweeper, err = startSweeper(dir); err != nil {
		return nil, errors.Join(err, os.RemoveAll(dir))
	}
	if err := l.build(); err != nil {
		return nil, errors.Join(err, l.sweeper.sweep())
	}
	return l, nil
}

// build makes the binary, with further flags of "go build". Like the released one it has no tables for debuggers, which
// would take a third of the linker's time.
func (l *Lab) build(flags ...string) error {
	ctx, cancel := context.WithTimeout(context.Background(), inWhole)
	defer cancel()
	args := append([]string{
		"build", "-trimpath", "-tags", "nethttpomithttp2", "-buildvcs=false", "-ldflags", "-s -w -X main.version=e2e", "-o", l.Binary,
	}, flags...)
	build := exec.CommandContext(ctx, "go", append(args, "./cmd/cartwheel")...)
	build.Dir = l.Root
	build.Env = append(os.Environ(), "CGO_ENABLED=0")
	if out, err := build.CombinedOutput(); err != nil {
		return fmt.Errorf("build the binary: %w\n%s", err, out)
	}
	return nil
}

// Close removes what the lab made. It returns an error that names the processes of its binaries
// that are still running, which it has killed.
func (l *Lab) Close() error {
	var errs []error
	for _, pid := range running(l.dir) {
		command, _ := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", pid)) // only for the text
		errs = append(errs, fmt.Errorf("process %d was left running: %s", pid, strings.ReplaceAll(string(command), "\x00", " ")),
			syscall.Kill(pid, syscall.SIGKILL))
	}
	l.HTTP.CloseIdleConnections()
	return errors.Join(append(errs, l.sweeper.sweep(), l.ports.release())...)
}

// running returns the processes that run a program from below a directory, found by their executable.
// On systems without /proc it finds none.
func running(dir string) []int {
	entries, _ := os.ReadDir("/proc")
	var pids []int
	for _, e := range entries {
		pid, err := strconv.Atoi(e.Name())
		if err != nil {
			continue
		}
		exe, err := os.Readlink(filepath.Join("/proc", e.Name(), "exe"))
		if err == nil && strings.HasPrefix(exe, dir+string(filepath.Separator)) {
			pids = append(pids, pid)
		}
	}
	return pids
}

// Temp is the directory in which processes of the lab make their temporary files.
func (l *Lab) Temp() string { return filepath.Join(l.dir, "tmp") }

// Until waits until check returns nil, and ends the test with its last error if that does not
// happen within the limit.
func Until(tb testing.TB, limit time.Duration, what string, check func() error) {
	tb.Helper()
	began, deadline := time.Now(), time.After(limit)
	for {
		err := check()
		if err == nil {
			return
		}
		select {
		case <-deadline:
			tb.Fatalf("%s: not within %v: %v", what, limit, err)
		// Some checks start a process, or let a node ask all others. A long wait must leave the cores to what it waits for.
		case <-time.After(min(20*time.Millisecond+time.Since(began)/10, time.Second/2)):
		}
	}
}
