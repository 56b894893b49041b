package bulk

import (
	"errors"
	"time"

	"cartwheel/client"
)

// These constants configure the exponential backoff between retries.
const (
	initialBackoff = 100 * time.Millisecond
	maxBackoff     = 5 * time.Second
	backoffJitter  = 0.5
)

// retryAfter returns the delay that a node requested in its error response, or 0.
func retryAfter(err error) time.Duration {
	var least time.Duration
	if errors.Is(err, client.ErrOverloaded) {
		least = minOverloadPause
	}

	if q, ok := errors.AsType[*client.QuorumError](err); ok {
		return max(q.RetryAfter, least)
	}
	if s, ok := errors.AsType[*client.StatusError](err); ok {
		return s.RetryAfter
	}
	return least
}

// isTransient reports whether a retry of the failed request may succeed.
func isTransient(err error) bool {
	if client.Denied(err) {
		return false
	}
	if _, ok := errors.AsType[*client.QuorumError](err); ok {
		return true
	}
	if _, ok := errors.AsType[*client.IndeterminateError](err); ok {
		return true
	}
	if s, ok := errors.AsType[*client.StatusError](err); ok {
		return s.Status >= 500 || errors.Is(s, client.ErrRateLimited)
	}
	return errors.Is(err, client.ErrUnreachable)
}
