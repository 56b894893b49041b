// Package exit defines the exit codes of the command line, and maps errors to them.
package exit

import (
	"errors"
	"fmt"
	"io"

	"cartwheel/client"
	"cartwheel/internal/cli/errmsg"
	"cartwheel/internal/cli/output"
	"cartwheel/internal/monitor/health"
)

// The exit codes of every command.
const (
	OK        = 0
	Failed    = 1
	Usage     = 2
	NotFound  = 3
	Siblings  = 4
	Quorum    = 5
	Repairing = 6 // not all is well, and the cluster sees to it: "status --check"
	Partial   = 7 // the backup that was written or restored has gaps
)

// usageError is a command line that makes no sense.
type usageError struct{ error }

// UsageError marks err as a mistake in the command line, which gives the exit code Usage.
func UsageError(err error) error { return usageError{err} }

// Usagef is like UsageError, but formats the error as fmt.Errorf does.
func Usagef(format string, args ...any) error { return usageError{fmt.Errorf(format, args...)} }

// Code ends the command with a code although there is nothing left to say.
type Code int

func (e Code) Error() string { return fmt.Sprintf("exit code %d", int(e)) }

func ForHealth(state health.State) error {
	switch state {
	case health.Well:
		return nil
	case health.Mending:
		return Code(Repairing)
	}
	return Code(Failed)
}

// Report says on w what went wrong and what to do, in one sentence and the nodes' own reasons below it, and
// returns the exit code.
func Report(w io.Writer, err error) int {
	if err == nil {
		return OK
	}
	if code, ok := errors.AsType[Code](err); ok {
		return int(code)
	}
	output.Warn(w, "cartwheel: %s", errmsg.Full(err))
	if _, ok := errors.AsType[usageError](err); ok || isRejectedByClient(err) {
		return Usage
	}
	if errors.Is(err, client.ErrNotFound) {
		return NotFound
	}
	if e, ok := errors.AsType[*client.QuorumError](err); ok && !errors.Is(e, client.ErrNotReady) {
		return Quorum
	}
	if e, ok := errors.AsType[*client.ListError](err); ok && e.Err == nil && !errors.Is(e, client.ErrNotReady) {
		return Quorum // too few nodes for the whole list
	}
	return Failed
}

// isRejectedByClient reports whether the client refused what the command line asks for, such as an
// empty name, before it asked a node.
func isRejectedByClient(err error) bool {
	_, answered := errors.AsType[*client.StatusError](err)
	return errors.Is(err, client.ErrBadRequest) && !answered
}
