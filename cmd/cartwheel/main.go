// Command cartwheel runs the nodes of a Cartwheel cluster, and is the client for running clusters. This package only
// sets up the process and determines the version. The commands are in internal/cli.
package main

import (
	"context"
	"io"
	"os"
	"os/signal"
	"runtime"
	"syscall"

	"cartwheel/internal/base/timerslack"
	"cartwheel/internal/cli"
	"cartwheel/internal/cli/exit"
	"cartwheel/internal/cli/output"
)

func main() {
	var stderr io.Writer = os.Stderr
	logs := output.NewLogWriter(os.Stderr)
	if len(os.Args) > 1 && os.Args[1] == "serve" {
		timerslack.Relax()
		letPageFaultsEnd()
		stderr = logs
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	// The first signal cancels the command. Restoring the default handling lets a second signal
	// terminate the process.
	context.AfterFunc(ctx, stop)
	code := cli.Run(ctx, version, os.Args[1:], os.Stdin, os.Stdout, stderr)

	// A network file system may report a failed write only when the file is closed.
	if err := os.Stdout.Close(); err != nil && code == 0 {
		code = exit.Report(stderr, err)
	}
	logs.Flush()
	os.Exit(code)
}

// letPageFaultsEnd turns off the signal by which Go preempts a goroutine between function calls.
// Linux restarts a page fault whenever a signal is pending, and Go signals a waiting thread every few
// milliseconds, so a fault whose read fails slowly would repeat forever (docs/design/storage.md#disk-reads).
func letPageFaultsEnd() {
	if runtime.GOOS == "linux" {
		signal.Ignore(syscall.SIGURG)
	}
}
