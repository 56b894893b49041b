// Command cartwheel runs the nodes of a Cartwheel cluster and talks to running ones. Its
// commands read flags and environment and wire the parts together; the work is done elsewhere.
//
// Exit codes: 0 done, 1 failed, 2 wrong usage, 3 not found, 4 siblings, 5 quorum not reached, 6 not yet well,
// 7 partial backup.
package main

import (
	"context"
	"io"
	"os"
	"os/signal"
	"syscall"

	"cartwheel/internal/base/timerslack"
)

func main() {
	var stderr io.Writer = os.Stderr
	logs := &logWriter{out: os.Stderr}
	if len(os.Args) > 1 && os.Args[1] == "serve" {
		timerslack.Relax()
		stderr = logs
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	// The first signal asks the command to end; the next one ends the process.
	context.AfterFunc(ctx, stop)
	code := run(ctx, os.Args[1:], os.Stdin, os.Stdout, stderr)
	logs.wait(logFlushWait)
	os.Exit(code)
}

// run executes one command line and returns the exit code.
func run(ctx context.Context, args []string, stdin io.Reader, stdout, stderr io.Writer) int {
	root := newRootCmd()
	root.SetArgs(args)
	root.SetIn(stdin)
	root.SetOut(newEscapingWriter(stdout))
	root.SetErr(stderr)
	return report(stderr, root.ExecuteContext(ctx))
}
