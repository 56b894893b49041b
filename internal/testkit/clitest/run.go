// Package clitest runs cartwheel command lines inside the test process, and provides fake nodes for them to connect
// to. It imports all commands, so only external test packages (package x_test) of internal/cli can use it.
package clitest

import (
	"bytes"
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"cartwheel/internal/cli"
)

// Version is the version that the command line reports in tests.
const Version = "0.0.0-test"

// Result is the exit code and the output of a command line.
type Result struct {
	Code           int
	Stdout, Stderr string
}

// Expect fails the test unless the command exited with code, printed exactly stdout, printed all of
// words to standard error, and used no colours. If no words are given, standard error must be
// empty. what names the case in failure messages.
func (r Result) Expect(t *testing.T, what string, code int, stdout string, words ...string) {
	t.Helper()
	if r.Code != code || r.Stdout != stdout {
		t.Errorf("%s: exit code %d, output %q; want %d, %q\nerrors: %s", what, r.Code, r.Stdout, code, stdout, r.Stderr)
	}
	if len(words) == 0 && r.Stderr != "" {
		t.Errorf("%s: unexpected error output %q", what, r.Stderr)
	}
	for _, w := range words {
		if !strings.Contains(r.Stderr, w) {
			t.Errorf("%s: the error output %q lacks %q", what, r.Stderr, w)
		}
	}
	if strings.Contains(r.Stdout+r.Stderr, "\x1b[3") {
		t.Errorf("%s: colours although the output is no terminal: %q", what, r.Stdout+r.Stderr)
	}
}

// Run runs a command line in this process, with stdin as its standard input. The command runs in virtual time, which
// starts at the real time and stands still while the command waits for a socket. A slow machine therefore cannot trigger
// the command's timeouts, probes and hedged reads, and pauses take no time. Servers must come from [StartServer].
func Run(t *testing.T, stdin string, args ...string) (r Result) {
	t.Helper()
	now := time.Now()
	synctest.Test(t, func(t *testing.T) {
		time.Sleep(time.Until(now))
		r = RunContext(t.Context(), stdin, args...)
	})
	return r
}

// RunContext is like Run, but the command runs in real time, and is interrupted when ctx is cancelled.
func RunContext(ctx context.Context, stdin string, args ...string) Result {
	var out, errs bytes.Buffer
	code := cli.Run(ctx, Version, args, strings.NewReader(stdin), &out, &errs)
	return Result{code, out.String(), errs.String()}
}
