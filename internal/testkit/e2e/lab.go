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

// Lab is the test environment that all tests of a package share: the binary under test, a temporary
// directory and a port allocator. Create it with [NewLab], and call Close after the last test.
type Lab struct {
	Root   string       // the root directory of the repository
	Binary string       // the path of the binary under test
	HTTP   *http.Client // the client for single requests; it never uses a proxy

	// Dial connects from the lab's network namespace. It is nil if that is the test's own namespace.
	Dial func(ctx context.Context, network, addr string) (net.Conn, error)

	dir       string   // holds all files that the lab and its processes create
	sweeper   *sweeper // nil if the lab shares the directory of another lab
	namespace string   // the network namespace in which commands run, or "" for the test's namespace
	ports     *portAllocator
}

// The timeouts exist only to stop a test that hangs. They are many times longer than a slow and
// busy machine needs, because the tests make no assertions about speed.
const (
	// ShortTimeout limits the wait for a response, a start, an exit or background work. It exceeds
	// every request timeout of a node.
	ShortTimeout = 2 * time.Minute
	// LongTimeout limits a build, a bulk load, a benchmark or a shell session.
	LongTimeout = 10 * time.Minute
)

// NewLab builds the binary from the repository at root into a new temporary directory. The binary
// is statically linked, as with "make build". NewLab also starts the test binary again as a sweeper
// process, so TestMain must call [RunIfSweeper] first.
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
	if err := os.Mkdir(l.TempDir(), 0o755); err != nil {
		return nil, errors.Join(fmt.Errorf("make the lab's directory: %w", err), os.RemoveAll(dir))
	}
	if l.sweeper, err = startSweeper(dir); err != nil {
		return nil, errors.Join(err, os.RemoveAll(dir))
	}
	if err := l.buildBinary(); err != nil {
		return nil, errors.Join(err, l.sweeper.cleanUp())
	}
	return l, nil
}

// WithBinary returns a lab that starts a different program. The new lab shares the directory and
// the ports of l, so close only l.
func (l *Lab) WithBinary(binary string) *Lab {
	return &Lab{Root: l.Root, Binary: binary, HTTP: l.HTTP, dir: l.dir, ports: l.ports}
}

// BuildFlags equals RELEASE_FLAGS in the Makefile. A test that builds with these flags reuses the compiled packages.
const BuildFlags = "-trimpath -tags=nethttpomithttp2 -gcflags=all=-dwarf=false"

// GoCommand returns a go command, such as "build" or "test", with BuildFlags.
func GoCommand(ctx context.Context, command string, args ...string) *exec.Cmd {
	return exec.CommandContext(ctx, "go", append(strings.Fields(command+" "+BuildFlags), args...)...)
}

// buildBinary compiles l.Binary, passing the flags to "go build". Like a release, the binary has no
// debug information, which would take a third of the linker's time.
func (l *Lab) buildBinary(flags ...string) error {
	ctx, cancel := context.WithTimeout(context.Background(), LongTimeout)
	defer cancel()
	args := append([]string{"-buildvcs=false", "-ldflags", "-s -w -X main.version=e2e", "-o", l.Binary}, flags...)
	build := GoCommand(ctx, "build", append(args, "./cmd/cartwheel")...)
	build.Dir = l.Root
	build.Env = append(os.Environ(), "CGO_ENABLED=0")
	if out, err := build.CombinedOutput(); err != nil {
		return fmt.Errorf("build the binary: %w\n%s", err, out)
	}
	return nil
}

// Close removes the lab's files and releases its ports. If processes of the lab's binaries are
// still running, Close kills them and returns an error that names them.
func (l *Lab) Close() error {
	var errs []error
	for _, pid := range findProcesses(l.dir) {
		command, _ := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", pid)) // used only in the error message
		errs = append(errs, fmt.Errorf("process %d was left running: %s", pid, strings.ReplaceAll(string(command), "\x00", " ")),
			syscall.Kill(pid, syscall.SIGKILL))
	}
	l.HTTP.CloseIdleConnections()
	return errors.Join(append(errs, l.sweeper.cleanUp(), l.ports.releaseBlocks())...)
}

// RunningPIDs returns the ids of all running processes of the lab's binaries, including those of
// other tests.
func (l *Lab) RunningPIDs() []int { return findProcesses(l.dir) }

// findProcesses returns the ids of the processes whose executable is below dir. It finds none on
// systems without /proc.
func findProcesses(dir string) []int {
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

// TempDir returns the directory in which the lab's processes create their temporary files.
func (l *Lab) TempDir() string { return filepath.Join(l.dir, "tmp") }

// Eventually calls check repeatedly until it returns nil. If the timeout expires first, the test
// fails with the description of the awaited condition and the last error.
func Eventually(tb testing.TB, timeout time.Duration, condition string, check func() error) {
	tb.Helper()
	start, deadline := time.Now(), time.After(timeout)
	for {
		err := check()
		if err == nil {
			return
		}
		select {
		case <-deadline:
			tb.Fatalf("timed out after %v waiting for %q: %v", timeout, condition, err)
		// Poll less often as time passes. Some checks start a process or make a node query all
		// members, and would otherwise take CPU time from the awaited work.
		case <-time.After(min(20*time.Millisecond+time.Since(start)/10, time.Second/2)):
		}
	}
}

// Sleep waits for the duration, or until the context is canceled.
func Sleep(ctx context.Context, d time.Duration) { _ = timeutil.Sleep(ctx, d) }
