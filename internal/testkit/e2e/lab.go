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

	"cartwheel/internal/base/timeutil"
)

// Lab has the binary under test and what all tests share. Make it with NewLab; Close it.
type Lab struct {
	Root   string       // of the repository
	Binary string       // the built command
	HTTP   *http.Client // for single requests, never over a proxy

	// Dial connects from the lab's network namespace. It is nil if that is the test's own namespace.
	Dial func(ctx context.Context, network, addr string) (net.Conn, error)

	dir       string   // everything that the lab and its processes make
	sweeper   *sweeper // nil for labs that share another one's directory
	namespace string   // the network namespace in which commands run; "" for the test's own
	ports     *portAllocator
}

// The timeouts only stop a test that hangs. They are many times what a slow and busy machine needs, because tests do not
// judge speed.
const (
	// ShortTimeout is for a response, a start, an exit or background work. It exceeds every request timeout of a node.
	ShortTimeout = 2 * time.Minute
	// LongTimeout is for a build, a bulk load, a benchmark or a shell session.
	LongTimeout = 10 * time.Minute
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
		Root: root, Binary: filepath.Join(dir, "bin", "cartwheel"), dir: dir, ports: new(portAllocator),
		HTTP: &http.Client{Timeout: ShortTimeout, Transport: &http.Transport{DisableCompression: true}},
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

// WithBinary returns a lab that starts another program. It shares the directory and the ports of l, so close only l.
func (l *Lab) WithBinary(binary string) *Lab {
	return &Lab{Root: l.Root, Binary: binary, HTTP: l.HTTP, dir: l.dir, ports: l.ports}
}

// BuildCommit builds an earlier commit from the git history, without the Badger patches that GOFLAGS may select. It returns
// a lab for that binary, as [Lab.WithBinary] does.
func (l *Lab) BuildCommit(commit string) (*Lab, error) {
	old := l.WithBinary(l.Binary + "-" + commit)
	old.Root = filepath.Join(l.dir, commit)
	archive := old.Root + ".tar"
	for _, args := range [][]string{
		{"git", "-C", l.Root, "archive", "--prefix", commit + "/", "-o", archive, commit},
		{"tar", "-xf", archive, "-C", l.dir},
	} {
		if out, err := exec.Command(args[0], args[1:]...).CombinedOutput(); err != nil {
			return nil, fmt.Errorf("%v: %w\n%s", args, err, out)
		}
	}
	return old, old.build("-overlay=", "-modfile=", "-mod=readonly")
}

// build makes the binary, with further flags of "go build". Like the released one it has no tables for debuggers, which
// would take a third of the linker's time.
func (l *Lab) build(flags ...string) error {
	ctx, cancel := context.WithTimeout(context.Background(), LongTimeout)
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

// Running returns the process ids of the lab's binaries that are running, whichever test started them.
func (l *Lab) Running() []int { return running(l.dir) }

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

// Sleep waits for the duration, or until the context is canceled.
func Sleep(ctx context.Context, d time.Duration) { _ = timeutil.Sleep(ctx, d) }
