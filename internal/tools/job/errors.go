package job

import (
	"errors"
	"time"

	"cartwheel/client"
)

// minOverloadPause stands in for the Retry-After that a line of a batch lacks.
const minOverloadPause = time.Second

// A markedError tells [Runner.Retry] how to treat the error that it wraps.
type markedError struct {
	error
	isTransient bool
	hasAdvanced bool
}

func (m markedError) Unwrap() error { return m.error }

// Permanent marks err as an error that must not be retried. It returns nil for nil.
func Permanent(err error) error { return mark(markedError{error: err}) }

// Transient marks err as an error that a retry may overcome. It returns nil for nil.
func Transient(err error) error { return mark(markedError{error: err, isTransient: true}) }

// Advanced marks the error of an attempt that the next one continues instead of repeating it, such as a list that has
// returned some keys. The time limit of the retries then starts again. It returns nil for nil.
func Advanced(err error) error {
	return mark(markedError{error: err, isTransient: IsTransient(err), hasAdvanced: true})
}

func mark(m markedError) error {
	if m.error == nil {
		return nil
	}
	return m
}

// unmark removes the outer marks of err.
func unmark(err error) (cause error, hasAdvanced bool) {
	for {
		m, isMarked := err.(markedError) // Only an outer mark can be removed.
		if !isMarked {
			return err, hasAdvanced
		}
		err = m.error
		hasAdvanced = hasAdvanced || m.hasAdvanced
	}
}

// IsTransient reports whether a retry of the failed request may succeed.
func IsTransient(err error) bool {
	if m, ok := errors.AsType[markedError](err); ok {
		return m.isTransient
	}
	if client.Denied(err) {
		return false
	}

	if errors.Is(err, client.ErrOverloaded) || errors.Is(err, client.ErrRateLimited) {
		return true
	}
	if _, ok := errors.AsType[*client.QuorumError](err); ok {
		return true
	}
	if unknown, ok := errors.AsType[*client.IndeterminateError](err); ok {
		return !unknown.Forgotten // The retry of a forgotten write could be applied a second time.
	}
	if _, ok := errors.AsType[*client.ListError](err); ok {
		return true
	}
	if s, ok := errors.AsType[*client.StatusError](err); ok {
		return s.Status >= 500
	}
	return errors.Is(err, client.ErrUnreachable)
}

// IsForgotten reports whether a key no longer remembers if it has applied a write. Only a read can settle such a write.
func IsForgotten(err error) bool {
	unknown, ok := errors.AsType[*client.IndeterminateError](err)
	return ok && unknown.Forgotten
}

// IsRefusal reports whether a node is overloaded, or has asked for a later retry without having tried to reach the
// key's replicas.
func IsRefusal(err error) bool {
	if errors.Is(err, client.ErrOverloaded) {
		return true
	}
	if _, ok := errors.AsType[*client.IndeterminateError](err); ok {
		return false
	}
	if q, ok := errors.AsType[*client.QuorumError](err); ok {
		return q.RetryAfter > 0 && q.Requirement == "" && q.Receipt.N == 0 && !q.NotApplied
	}
	return errors.Is(err, client.ErrRateLimited)
}

// RetryAfter returns the delay that a node has requested in its error response, or 0.
func RetryAfter(err error) time.Duration {
	var least time.Duration
	if errors.Is(err, client.ErrOverloaded) {
		least = minOverloadPause
	}

	if q, ok := errors.AsType[*client.QuorumError](err); ok {
		return max(q.RetryAfter, least)
	}
	if s, ok := errors.AsType[*client.StatusError](err); ok {
		return max(s.RetryAfter, least)
	}
	return least
}
