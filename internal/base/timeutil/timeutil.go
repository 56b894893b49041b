// Package timeutil has the waiting primitives that retry loops and periodic jobs share.
package timeutil

import (
	"context"
	"math/rand/v2"
	"time"

	"github.com/cenkalti/backoff/v5"
)

// Sleep blocks until d has elapsed or ctx is done, and returns ctx.Err(). A nil result therefore
// means that ctx is still active, even if d is zero or negative.
func Sleep(ctx context.Context, d time.Duration) error {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-ctx.Done():
	case <-timer.C:
	}
	return ctx.Err()
}

// Jitter returns a uniformly random duration from d-spread to d+spread. Periodic jobs use it so
// that the nodes of a cluster do not run in step. The spread must not be negative.
func Jitter(d, spread time.Duration) time.Duration {
	return d - spread + rand.N(2*spread+1)
}

// NewBackoff returns a sequence of pauses that doubles from first up to limit. Each pause then varies at random by up to
// the fraction jitter in both directions. The sequence is not safe for concurrent use.
func NewBackoff(first, limit time.Duration, jitter float64) *backoff.ExponentialBackOff {
	return &backoff.ExponentialBackOff{InitialInterval: first, MaxInterval: limit, Multiplier: 2, RandomizationFactor: jitter}
}
