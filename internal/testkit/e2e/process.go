package e2e

import (
	"bytes"
	"cmp"
	"fmt"
	"io"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"cartwheel/internal/tools/devcluster"
)

// Command describes one invocation of the binary.
type Command struct {
	Args []string
	Env  []string // NAME=value pairs that are added to [Lab.Environment]
	Dir  string   // the working directory, or "" for the test's directory

	Stdin  io.Reader // nil for an empty standard input
	Stdout io.Writer // if not nil, it replaces Process.Stdout, which keeps only the start of a long output

	Namespace string // the network namespace to run in, or "" for the lab's namespace
	Cgroup    string // the directory of the cgroup to run in, or "" for the test's cgroup

	Wrapper []string // the start of a command line that execs its remaining arguments, or nil
}

// Process is a running or exited process of the binary, with its captured output. It is safe for
// concurrent use.
type Process struct {
	*devcluster.Process
	Stdout, Stderr Output

	args []string
}

// OutputWaitDelay limits how long to wait for more output after a process has exited, in case one
// of its children keeps the pipes open.
const OutputWaitDelay = 5 * time.Second

// Start starts the binary. At the end of the test, the process is killed if it is still running,
// and its output is logged if the test has failed.
func (l *Lab) Start(tb testing.TB, c Command) *Process {
	tb.Helper()
	p := &Process{args: c.Args}
	cmd := exec.Command(l.Binary, c.Args...)
	// ip execs the binary, so the process id stays the same.
	if namespace := cmp.Or(c.Namespace, l.namespace); namespace != "" {
		cmd = exec.Command("ip", append([]string{"netns", "exec", namespace, l.Binary}, c.Args...)...)
	}
	if c.Cgroup != "" { // The shell also execs the binary.
		cmd = exec.Command("sh", append([]string{"-c", `echo $$ > "$0/cgroup.procs" && exec "$@"`, c.Cgroup}, cmd.Args...)...)
	}
	if len(c.Wrapper) > 0 {
		cmd = exec.Command(c.Wrapper[0], slices.Concat(c.Wrapper[1:], cmd.Args)...)
	}
	cmd.Env = append(l.Environment(), c.Env...)
	cmd.Dir, cmd.Stdin = c.Dir, c.Stdin
	cmd.Stdout, cmd.Stderr = &p.Stdout, &p.Stderr
	if c.Stdout != nil {
		cmd.Stdout = c.Stdout
	}
	cmd.WaitDelay = OutputWaitDelay
	var err error
	if p.Process, err = devcluster.Start(cmd); err != nil {
		tb.Fatalf("start %v: %v", c.Args, err)
	}
	tb.Cleanup(func() {
		p.Kill()
		if tb.Failed() {
			tb.Logf("%s\n%s%s", strings.Join(c.Args, " "), p.Stdout.String(), p.Stderr.String())
		}
	})
	return p
}

// Environment returns the environment for child processes: the test's environment without
// CARTWHEEL_ variables and with proxies disabled. It also selects the build flags of the binary, so
// that Go programs that are built in it can reuse the build cache.
func (l *Lab) Environment() []string {
	env := []string{"NO_PROXY=*", "no_proxy=*", "TMPDIR=" + l.TempDir()}
	for _, v := range os.Environ() {
		name, _, _ := strings.Cut(v, "=")
		if !strings.HasPrefix(name, "CARTWHEEL_") && !strings.EqualFold(name, "no_proxy") && name != "TMPDIR" && name != "GOGC" {
			env = append(env, v)
		}
	}
	return append(env, "CGO_ENABLED=0", "GOFLAGS="+BuildFlags)
}

// Run runs a command and returns the process and its exit code. The test fails if the command does
// not exit within the timeout.
func (l *Lab) Run(tb testing.TB, timeout time.Duration, c Command) (*Process, int) {
	tb.Helper()
	p := l.Start(tb, c)
	return p, p.Wait(tb, timeout)
}

// ExpectError runs a command that must exit with the given code, and print an error message that
// contains all the given words.
func (l *Lab) ExpectError(tb testing.TB, c Command, code int, words ...string) {
	tb.Helper()
	p, got := l.Run(tb, ShortTimeout, c)
	message := p.ErrorMessage(tb)
	if got != code {
		tb.Errorf("%v: exit code %d, want %d: %s", c.Args, got, code, message)
	}
	for _, w := range words {
		if !strings.Contains(message, w) {
			tb.Errorf("%v: the message does not contain %q: %s", c.Args, w, message)
		}
	}
}

// Signal sends a signal to the process. It ignores errors, because the process may already have
// exited.
func (p *Process) Signal(s os.Signal) { _ = p.Process.Signal(s) }

// Wait waits until the process exits and returns its exit code, or -1 if a signal terminated it.
// The test fails if the timeout expires first.
func (p *Process) Wait(tb testing.TB, timeout time.Duration) int {
	tb.Helper()
	if !p.ExitsWithin(timeout) {
		tb.Fatalf("%v did not exit within %v", p.args, timeout)
	}
	return p.ExitCode()
}

// Stop sends a signal to the process, waits until the process exits, and returns its exit code.
func (p *Process) Stop(tb testing.TB, s os.Signal) int {
	tb.Helper()
	p.Signal(s)
	return p.Wait(tb, ShortTimeout)
}

// ErrorMessage returns the last line of the standard error. The test fails if that line does not
// start with "cartwheel: ", or if the output contains a panic or a stack trace.
func (p *Process) ErrorMessage(tb testing.TB) string {
	tb.Helper()
	text := strings.TrimSpace(p.Stderr.String())
	last := text[strings.LastIndexByte(text, '\n')+1:]
	if !strings.HasPrefix(last, "cartwheel: ") || strings.Contains(text, "goroutine ") || strings.Contains(text, "panic") {
		tb.Fatalf("%v crashed or printed no error message:\n%s", p.args, text)
	}
	return last
}

// maxOutputBytes limits how much of one output stream is stored. Further output is counted and
// dropped.
const maxOutputBytes = 4 << 20

// Output captures one output stream of a process. It is safe for concurrent use.
type Output struct {
	mu      sync.Mutex
	buf     bytes.Buffer
	dropped int
}

// Write implements [io.Writer]. It never fails.
func (o *Output) Write(b []byte) (int, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	fits := min(len(b), maxOutputBytes-o.buf.Len())
	o.buf.Write(b[:fits])
	o.dropped += len(b) - fits
	return len(b), nil
}

// String returns the output so far, followed by a note if some of it was dropped.
func (o *Output) String() string {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.dropped > 0 {
		return fmt.Sprintf("%s\n... and %d bytes more\n", o.buf.String(), o.dropped)
	}
	return o.buf.String()
}

// CheckContains returns an error unless the output contains the text. It is meant as a condition
// for [Eventually].
func (o *Output) CheckContains(text string) error {
	if s := o.String(); !strings.Contains(s, text) {
		return fmt.Errorf("the output has no %q:\n%s", text, s)
	}
	return nil
}
