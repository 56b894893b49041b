package cmdutil

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"cartwheel/internal/cli/exit"
	"cartwheel/internal/cli/output"
)

// maxInputBytes bounds a value read from the standard input. Nodes accept less; this only keeps
// an endless input from filling the memory.
const maxInputBytes = 64 << 20

// ReadInput reads a value from the command's input.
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

// NewInterruptibleReader returns a reader of r whose Read returns when ctx ends. It is not safe for concurrent use.
//
// Nothing ends a read of a terminal or a pipe, so that read runs on a goroutine of its own. After the end of ctx the
// goroutine stays until r yields. That does no harm in a command that is about to exit.
func NewInterruptibleReader(ctx context.Context, r io.Reader) io.Reader {
	return &interruptibleReader{ctx: ctx, r: r, read: make(chan readResult, 1)}
}

type interruptibleReader struct {
	ctx  context.Context
	r    io.Reader
	read chan readResult
	rest []byte // read, but not yet returned
	err  error  // to be returned after rest
}

type readResult struct {
	data []byte
	err  error
}

// readChunk is the size of one read: large enough for the goroutine to cost nothing.
const readChunk = 64 << 10

func (i *interruptibleReader) Read(p []byte) (int, error) {
	if len(i.rest) == 0 && i.err == nil {
		if err := i.ctx.Err(); err != nil {
			return 0, err
		}
		go func() {
			buf := make([]byte, readChunk)
			n, err := i.r.Read(buf)
			i.read <- readResult{buf[:n], err}
		}()
		select {
		case res := <-i.read:
			i.rest, i.err = res.data, res.err
		case <-i.ctx.Done():
			i.err = i.ctx.Err()
		}
	}
	n := copy(p, i.rest)
	i.rest = i.rest[n:]
	if len(i.rest) > 0 {
		return n, nil
	}
	return n, i.err
}

// Confirm asks the operator.
func Confirm(cmd *cobra.Command, question string) bool {
	fmt.Fprintf(cmd.ErrOrStderr(), "\n%s [y/N] ", question)
	answer, _ := bufio.NewReader(cmd.InOrStdin()).ReadString('\n') // without one: no
	answer = strings.ToLower(strings.TrimSpace(answer))
	return answer == "y" || answer == "yes"
}

// NoPromptReason completes "cannot ask for confirmation".
func NoPromptReason(asJSON bool) string {
	if asJSON {
		return "with --json"
	}
	return "without a terminal"
}
