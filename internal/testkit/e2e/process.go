package e2e

import (
	"bytes"
	"cmp"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strings"
	"sync"
	"testing"
	"time"

	"cartwheel/internal/tools/devcluster"
)

// Command is a command line of the binary.
type Command struct {
	Args []string
	Env  []string // NAME=value, in addition to an environment without settings of ours
	Dir  string   // working directory; the test's own

	Stdin io.Reader // nil for an empty standard input

	Namespace string // network namespace to run in, by its name; the lab's
	Cgroup    string // directory of the cgroup to run in; the test's own
}

// Process is a running or ended process of the binary. Its methods may be called from several
// goroutines.
type Process struct {
	*devcluster.Process
	Stdout, Stderr Output

	args []string
}

// OutputWaitDelay bounds the wait for output that a child of an ended process holds open.
const OutputWaitDelay = 5 * time.Second

// Start starts a process, which is killed at the end of the test if it still runs.
func (l *Lab) Start(tb testing.TB, c Command) *Process {
	tb.Helper()
	p := &Process{args: c.Args}
	cmd := exec.Command(l.Binary, c.Args...)
	if namespace := cmp.Or(c.Namespace, l.namespace); namespace != "" { // ip becomes the binary, under the same process id
		cmd = exec.Command("ip", append([]string{"netns", "exec", namespace, l.Binary}, c.Args...)...)
	}
	if c.Cgroup != "" { // so does the shell
		cmd = exec.Command("sh", append([]string{"-c", `echo $$ > "$0/cgroup.procs" && exec "$@"`, c.Cgroup}, cmd.Args...)...)
	}
	cmd.Env = append(l.Environment(), c.Env...)
	cmd.Dir, cmd.Stdin = c.Dir, c.Stdin
	cmd.Stdout, cmd.Stderr = &p.Stdout, &p.Stderr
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

// Environment is the test's own without settings of the command and without proxies. What is built
// in it is built as the binary is, so that packages are compiled once.
func (l *Lab) Environment() []string {
	env := []string{"NO_PROXY=*", "no_proxy=*", "TMPDIR=" + l.Temp()}
	for _, v := range os.Environ() {
		name, _, _ := strings.Cut(v, "=")
		if !strings.HasPrefix(name, "CARTWHEEL_") && !strings.EqualFold(name, "no_proxy") && name != "TMPDIR" {
			env = append(env, v)
		}
	}
	return append(env, "CGO_ENABLED=0", "GOFLAGS=-trimpath -tags=nethttpomithttp2")
}

// Run runs a command to its end, which must come within the limit, and returns the process with
// its exit code.
func (l *Lab) Run(tb testing.TB, limit time.Duration, c Command) (*Process, int) {
	tb.Helper()
	p := l.Start(tb, c)
	return p, p.Wait(tb, limit)
}

// ExpectRefusal runs a command that must exit with the code and print a plain error message that contains all the words.
func (l *Lab) ExpectRefusal(tb testing.TB, c Command, code int, words ...string) {
	tb.Helper()
	p, got := l.Run(tb, ShortTimeout, c)
	message := p.Sentence(tb)
	if got != code {
		tb.Errorf("%v: exit code %d, want %d: %s", c.Args, got, code, message)
	}
	for _, w := range words {
		if !strings.Contains(message, w) {
			tb.Errorf("%v: the message does not contain %q: %s", c.Args, w, message)
		}
	}
}

// Signal sends a signal; that the process may have ended is not an error.
func (p *Process) Signal(s os.Signal) { _ = p.Process.Signal(s) }

// Wait waits for the end and returns the exit code, -1 if a signal ended it.
func (p *Process) Wait(tb testing.TB, limit time.Duration) int {
	tb.Helper()
	if !p.EndsWithin(limit) {
		tb.Fatalf("%v has not ended within %v", p.args, limit)
	}
	return p.ExitCode()
}

// Stop asks the process to end in order, and returns its exit code.
func (p *Process) Stop(tb testing.TB, s os.Signal) int {
	tb.Helper()
	p.Signal(s)
	return p.Wait(tb, ShortTimeout)
}

// Sentence returns what a command says to the person who called it: the last line of its
// standard error. It ends the test unless that line is plain: begun with the command's name,
// without the traces of a crash.
func (p *Process) Sentence(tb testing.TB) string {
	tb.Helper()
	text := strings.TrimSpace(p.Stderr.String())
	last := text[strings.LastIndexByte(text, '\n')+1:]
	if !strings.HasPrefix(last, "cartwheel: ") || strings.Contains(text, "goroutine ") || strings.Contains(text, "panic") {
		tb.Fatalf("%v said no plain sentence:\n%s", p.args, text)
	}
	return last
}

// maxOutput bounds what is kept of one stream. Further output is dropped, and counted.
const maxOutput = 4 << 20

// Output collects what a process writes. It is safe for concurrent use.
type Output struct {
	mu      sync.Mutex
	kept    bytes.Buffer
	dropped int
}

// Write keeps b.
func (o *Output) Write(b []byte) (int, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	room := min(len(b), maxOutput-o.kept.Len())
	o.kept.Write(b[:room])
	o.dropped += len(b) - room
	return len(b), nil
}

// String returns what was written so far.
func (o *Output) String() string {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.dropped > 0 {
		return fmt.Sprintf("%s\n... and %d bytes more\n", o.kept.String(), o.dropped)
	}
	return o.kept.String()
}

// Has returns nil if the output has the text, as checks of [Until] do.
func (o *Output) Has(text string) error {
	if s := o.String(); !strings.Contains(s, text) {
		return fmt.Errorf("the output has no %q:\n%s", text, s)
	}
	return nil
}
