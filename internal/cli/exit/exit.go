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
	"cartwheel/internal/server/auth"
	"cartwheel/internal/tools/job"
)

// These are the exit codes of all commands. Scripts depend on them, so they must not change.
const (
	OK        = 0
	Failed    = 1
	Usage     = 2
	NotFound  = 3
	Siblings  = 4
	Quorum    = 5
	Repairing = 6 // "status --check" or "doctor" found that the cluster is repairing
	Partial   = 7 // the command has done all that it could, but its result may be incomplete
	Condition = 7 // in a consistent bucket type, a condition failed or another client holds the lock
	Unknown   = 8 // the outcome of a linearizable or forgotten write is unknown, or a lease was lost
	Gone      = 9 // the change feed may have missed changes
)

// usageError marks an error in the command line.
type usageError struct{ error }

// UsageError marks err as a mistake in the command line, which gives the exit code Usage.
func UsageError(err error) error { return usageError{err} }

// Usagef is like UsageError, but formats the error as fmt.Errorf does.
func Usagef(format string, args ...any) error { return usageError{fmt.Errorf(format, args...)} }

// Code is an error that only sets the exit code. A command returns it when it has already printed
// its own message.
type Code int

func (e Code) Error() string { return fmt.Sprintf("exit code %d", int(e)) }

// ForHealth returns nil for a healthy cluster, the code Repairing for a repairing one, and the code
// Failed otherwise.
func ForHealth(state health.State) error {
	switch state {
	case health.Healthy:
		return nil
	case health.Repairing:
		return Code(Repairing)
	}
	return Code(Failed)
}

// Report prints the message for err to w, and returns the exit code for err. It prints nothing if
// err is nil or a Code.
func Report(w io.Writer, err error) int {
	if err == nil {
		return OK
	}
	if code, ok := errors.AsType[Code](err); ok {
		return int(code)
	}
	partial, isPartial := errors.AsType[*client.PartialError](err)
	if isPartial {
		for _, line := range job.DescribeGaps(partial.Gaps) {
			output.Warn(w, "%s", line)
		}
	}
	// An error can quote its input, and the input can be a token file that was given by mistake.
	output.Warn(w, "cartwheel: %s", auth.Redact(errmsg.Full(err)))
	if _, ok := errors.AsType[usageError](err); ok || isRejectedByClient(err) {
		return Usage
	}
	if isPartial || errors.Is(err, client.ErrChangeUnconfirmed) || errors.Is(err, client.ErrDropPartial) {
		return Partial
	}
	if e, ok := errors.AsType[*client.IndeterminateError](err); ok && (e.Linearizable || e.Forgotten) {
		return Unknown
	}
	if _, ok := errors.AsType[*client.ConditionError](err); ok {
		return Condition
	}
	if errors.Is(err, client.ErrNotFound) || errmsg.HasCode(err, "unknown_type") && !errors.As(err, new(*client.IndeterminateError)) {
		return NotFound
	}
	if e, ok := errors.AsType[*client.QuorumError](err); ok && !errors.Is(e, client.ErrNotReady) {
		return Quorum
	}
	if e, ok := errors.AsType[*client.ListError](err); ok && e.Err == nil && !errors.Is(e, client.ErrNotReady) {
		return Quorum // too few nodes were up for a complete list
	}
	if e, ok := errors.AsType[*client.QueryError](err); ok && !errors.Is(e, client.ErrNotReady) {
		return Quorum // too few replicas were up or had built the index
	}
	return Failed
}

// isRejectedByClient reports whether the client library rejected the request without sending it,
// for example because a name is empty.
func isRejectedByClient(err error) bool {
	_, responded := errors.AsType[*client.StatusError](err)
	return errors.Is(err, client.ErrBadRequest) && !responded
}
