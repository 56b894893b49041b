package cmdutil

import (
	"bufio"
	"cmp"
	"context"
	"fmt"
	"io"
	"strings"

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
	data, err := io.ReadAll(io.LimitReader(NewInterruptibleReader(cmd.Context(), in), maxInputBytes+1))
	if err == nil && len(data) > maxInputBytes {
		return nil, exit.Usagef("the value is larger than %d MiB", maxInputBytes>>20)
	}
	return data, err
}

// NewInterruptibleReader wraps r so that Read returns when ctx is cancelled. It reads ahead, so the
// caller must not use r afterwards.
//
// A read from a terminal or a pipe cannot be interrupted, so a goroutine does the reading.
// After a cancellation, that goroutine remains until r returns, which is harmless in a command that
// is about to exit.
func NewInterruptibleReader(ctx context.Context, r io.Reader) io.Reader {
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
