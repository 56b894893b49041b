package cmdutil

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"cartwheel/internal/cli/exit"
	"cartwheel/internal/cli/output"
)

// maxInputBytes limits a value that is read from standard input. Nodes have a lower limit; this one
// only keeps an endless input from exhausting memory.
const maxInputBytes = 64 << 20

// ReadInput reads all of standard input, and returns a usage error if that exceeds maxInputBytes.
// On a terminal, it first prints how to end the input. It returns early with an error if the
// command is interrupted.
func ReadInput(cmd *cobra.Command) ([]byte, error) {
	in := cmd.InOrStdin()
	if output.IsTerminal(in) {
		output.Warn(cmd.ErrOrStderr(), "reading the value from the terminal; press Ctrl-D to finish")
	}
	data, err := io.ReadAll(io.LimitReader(ReadUntilCancelled(cmd.Context(), in), maxInputBytes+1))
	if err == nil && len(data) > maxInputBytes {
		return nil, exit.Usagef("the value is larger than %d MiB", maxInputBytes>>20)
	}
	return data, err
}

// A command waits so long for its own signal after a pipe has ended.
const (
	signalGrace      = 250 * time.Millisecond // within a line, which is suspicious
	shortSignalGrace = 50 * time.Millisecond  // after a line, as nearly every input does
)

// NewInterruptibleReader wraps an input of lines so that Read returns when ctx is cancelled. It reads ahead, so the
// caller must not use r afterwards.
//
// Ctrl-C ends all processes of a pipeline, and a command can see the end of its input before its own signal. The
// reader therefore waits briefly at the end, so that a part of the input is not taken for the whole.
func NewInterruptibleReader(ctx context.Context, r io.Reader) io.Reader {
	return ReadUntilCancelled(ctx, &lineEndWaiter{ctx: ctx, r: r})
}

// lineEndWaiter delays the end of an input.
type lineEndWaiter struct {
	ctx        context.Context
	r          io.Reader
	withinLine bool
}

func (w *lineEndWaiter) Read(p []byte) (int, error) {
	n, err := w.r.Read(p)
	if n > 0 {
		w.withinLine = p[n-1] != '\n'
	}

	if !errors.Is(err, io.EOF) {
		return n, err
	}

	grace := shortSignalGrace
	if w.withinLine {
		grace = signalGrace
	}
	select {
	case <-w.ctx.Done():
	case <-time.After(grace):
	}
	return n, err
}

// ReadUntilCancelled returns a reader of r whose Read returns when ctx is cancelled.
//
// A read from a terminal or a pipe cannot be interrupted, so a goroutine does the reading.
// After a cancellation, that goroutine remains until r returns, which is harmless in a command that
// is about to exit.
func ReadUntilCancelled(ctx context.Context, r io.Reader) io.Reader {
	out, in := io.Pipe()
	context.AfterFunc(ctx, func() { in.CloseWithError(ctx.Err()) })
	go func() {
		// A load detects the format from its first read. The struct hides any WriteTo method, which would use a smaller buffer.
		_, err := io.CopyBuffer(in, struct{ io.Reader }{r}, make([]byte, 64<<10))
		in.CloseWithError(cmp.Or(ctx.Err(), err))
	}()
	return out
}

// Confirm prints a yes-or-no prompt to standard error, and reports whether the user typed "y" or
// "yes".
func Confirm(cmd *cobra.Command, question string) bool {
	fmt.Fprintf(cmd.ErrOrStderr(), "\n%s [y/N] ", question)
	answer, _ := bufio.NewReader(cmd.InOrStdin()).ReadString('\n') // a read error counts as an empty reply
	answer = strings.ToLower(strings.TrimSpace(answer))
	return answer == "y" || answer == "yes"
}

// NoPromptReason returns the words that follow "cannot ask for confirmation" in a usage error.
func NoPromptReason(asJSON bool) string {
	if asJSON {
		return "with --json"
	}
	return "without a terminal"
}
