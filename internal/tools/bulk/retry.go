package bulk

import (
	"context"
	"errors"
	"time"

	"github.com/cenkalti/backoff/v5"

	"cartwheel/client"
	"cartwheel/internal/base/timeutil"
)

// These constants configure the exponential backoff between retries.
const (
	initialBackoff = 100 * time.Millisecond
	maxBackoff     = 5 * time.Second
	backoffJitter  = 0.5
)

// storeInRounds repeats storeWithRetries while the items are refused and other records are stored. The other workers then
// use up the node's batch slots or the rate limit, and a worker that backs off can lose to them for any length of time. It
// returns the items that still have a transient error, and the start of the last round.
//
// With Replace, the reads of contexts count too, because those alone can use up a rate limit.
func (l *Loader) storeInRounds(ctx context.Context, items []*loadItem) (pending []*loadItem, start time.Time) {
	start = time.Now()
	contextsAtStart := l.contextsRead()
	for {
		items = l.storeWithRetries(ctx, items)
		mayRetry := len(items) > 0 && l.RetryFor > 0 && ctx.Err() == nil
		hasProgress := l.hasStoredSince(start) || l.contextsRead() > contextsAtStart
		if !mayRetry || !isRefusal(items[0].err) || !hasProgress {
			return items, start
		}

		start, contextsAtStart = time.Now(), l.contextsRead()
		if timeutil.Sleep(ctx, max(retryAfter(items[0].err), initialBackoff)) != nil {
			return items, start
		}
	}
}

func (l *Loader) contextsRead() int64 {
	if l.storer == nil {
		return 0
	}
	return l.storer.contextsRead.Load()
}

func (l *Loader) hasStoredSince(t time.Time) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.lastStored.After(t)
}

// isRefusal reports whether a node is overloaded, or has asked for a later retry without having tried
// to reach the key's replicas.
func isRefusal(err error) bool {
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

// storeWithRetries stores items, and retries transient errors for up to RetryFor. It counts the
// items that are stored or fail permanently, and returns those that still have a transient error at
// the end.
func (l *Loader) storeWithRetries(ctx context.Context, items []*loadItem) (pending []*loadItem) {
	delays := timeutil.NewBackoff(initialBackoff, maxBackoff, backoffJitter)
	pending = items
	retrying := false
	defer func() {
		if retrying {
			l.updateRetrying(-1, nil)
		}
	}()
	_, _ = backoff.Retry(ctx, func() (struct{}, error) { // each item has its own error
		l.store(ctx, pending)
		if pending = l.countAttempt(pending); len(pending) == 0 {
			return struct{}{}, nil
		}
		last := pending[0].err
		switch {
		case l.RetryFor == 0:
			return struct{}{}, backoff.Permanent(last)
		case retrying:
			l.updateRetrying(0, last)
		default:
			retrying = true
			l.updateRetrying(1, last)
		}
		if wait := retryAfter(last); wait > 0 {
			// Wait as long as the server requests. Add half of the randomized backoff, so that the
			// workers do not all retry at once.
			return struct{}{}, &backoff.RetryAfterError{Duration: wait + delays.NextBackOff()/2}
		}
		return struct{}{}, last
	}, backoff.WithBackOff(delays), backoff.WithMaxElapsedTime(l.RetryFor))
	return pending
}

// updateRetrying adds delta to the number of chunks that are being retried. If err is not nil,
// Progress reports it as the reason.
func (l *Loader) updateRetrying(delta int, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.retrying += delta
	if err != nil {
		l.lastError = err
	}
}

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
