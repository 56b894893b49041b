package job

import (
	"context"
	"math/rand/v2"
	"time"

	"cartwheel/internal/base/timeutil"
)

// These constants configure the exponential backoff between retries.
const (
	initialBackoff = 100 * time.Millisecond
	maxBackoff     = 5 * time.Second
	backoffJitter  = 0.5
)

// Retry calls attempt until it succeeds, fails with an error that is not transient, or has failed for retryFor. It
// returns the last error, or the error of ctx if that ends a pause. A retryFor of 0 disables retries.
//
// The time counts from the first failure, because a list may have run for an hour before it failed. One worker can lose
// to the others for any length of time, so after a refusal the time starts again if any worker has been served.
//
// An attempt can override these rules with [Permanent], [Transient] and [Advanced].
func (r *Runner) Retry(ctx context.Context, retryFor time.Duration, attempt func() error) error {
	delays := timeutil.NewBackoff(initialBackoff, maxBackoff, backoffJitter)
	var failingSince time.Time
	var servedBefore int64

	for {
		err := attempt()
		if err == nil {
			r.NoteServed()
			return nil
		}

		cause, hasAdvanced := unmark(err)
		if retryFor <= 0 || !IsTransient(err) {
			return cause
		}

		isFirstFailure := failingSince.IsZero()
		if isFirstFailure {
			r.noteRetrying(1, cause)
			defer r.noteRetrying(-1, nil)
		} else {
			r.noteRetrying(0, cause)
		}

		served := r.served.Load()
		losesToOthers := IsRefusal(err) && served > servedBefore
		if isFirstFailure || hasAdvanced || losesToOthers {
			failingSince = time.Now()
			servedBefore = served
		}
		if hasAdvanced {
			delays.Reset()
		}

		left := retryFor - time.Since(failingSince)
		if left <= 0 {
			return cause
		}

		pause := delays.NextBackOff()
		if requested := RetryAfter(err); requested > 0 {
			pause = requested + rand.N(requested) // The workers must not all retry at once.
		}
		if err := timeutil.Sleep(ctx, min(pause, left)); err != nil {
			return err
		}
	}
}

// NoteServed records that the cluster has served a part of an attempt, such as some items of a batch. [Runner.Retry]
// records the attempts that succeed as a whole.
func (r *Runner) NoteServed() { r.served.Add(1) }
