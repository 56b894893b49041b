package client

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"time"
)

// ErrLocked means that another client holds the lock, or has been waiting for it and is about to acquire it.
var ErrLocked = errors.New("client: another client holds the lock")

const (
	// MinLeaseTTL is the shortest lease that [Client.Lock] accepts.
	MinLeaseTTL = 100 * time.Millisecond
	// maxLockFailures is the number of consecutive failed calls after which an acquisition gives up.
	maxLockFailures = 4
	// abandonTimeout limits how long a failed acquisition tries to release a lock that it may have taken.
	abandonTimeout = time.Second
)

// Lock acquires the lock at key, which must be in a consistent bucket type and must not be used for
// anything else. The lock is a value that expires after ttl unless it is renewed. The returned lease
// renews it in the background until [Lease.Unlock], which the caller must call. ctx limits only the
// acquisition.
//
// While another client holds the lock, Lock polls it with a backoff of up to one second. The client
// that has waited longest reserves the next turn in a second key of the same bucket, so no client
// starves, although the order is not strict. The lock's value names the holder's host and process.
//
// If ctx is done before the lock is acquired, the error matches both [ErrLocked] and the
// error of ctx. Lock also fails if the key stays unavailable for several calls in a row. After an error
// the caller does not hold the lock, but a write whose outcome is unknown may block it for one ttl.
func (c *Client) Lock(ctx context.Context, key Key, ttl time.Duration) (*Lease, error) {
	return c.lock(ctx, key, ttl, true)
}

// TryLock is like [Client.Lock], but fails with [ErrLocked] instead of waiting for another holder.
func (c *Client) TryLock(ctx context.Context, key Key, ttl time.Duration) (*Lease, error) {
	return c.lock(ctx, key, ttl, false)
}

func (c *Client) lock(ctx context.Context, key Key, ttl time.Duration, wait bool) (*Lease, error) {
	if ttl < MinLeaseTTL {
		return nil, fmt.Errorf("client: the lease time %v is shorter than %v: %w", ttl, MinLeaseTTL, ErrBadRequest)
	}
	claim := &lockClaim{c: c, key: key, ttl: ttl, owner: newLockOwner()}
	waiter := newLockWaiter(claim)
	err := claim.acquire(ctx, waiter, wait)
	if err == nil {
		lease := startLease(ctx, claim)
		lease.withdrawal.Go(func() { waiter.withdraw(ctx) }) // The withdrawal can take longer than a short lease lasts.
		return lease, nil
	}
	if claim.mayHold() {
		claim.abandon(ctx)
	}
	waiter.withdraw(ctx)
	return nil, err
}

// newLockOwner returns a unique text that also tells an operator where the holder runs.
func newLockOwner() string {
	host, err := os.Hostname()
	if err != nil {
		host = "unknown"
	}
	return fmt.Sprintf("%s host=%s pid=%d", NewRequestID(), host, os.Getpid())
}

// errClaimRefused means that the lock's key has a value that this claim did not write, or has lost the
// value that this claim wrote.
var errClaimRefused = errors.New("the key has expired, or another client has changed it")

// lockClaim makes the writes of one call of Lock. It is not safe for concurrent use.
type lockClaim struct {
	c     *Client
	key   Key
	ttl   time.Duration
	owner string // a unique text with which all values of this claim start

	token   uint64 // the version of the acquisition
	version uint64 // the version of the claim's latest known write, or 0 before the acquisition
	// sentAt is no later than the first attempt of that write. The server counts the ttl from the attempt
	// that it applies, also when it responds to a retry.
	sentAt time.Time
	// unknownSince is when the first write with an unknown outcome was sent that would replace version.
	// It is zero if there is no such write.
	unknownSince time.Time
}

// mayHold reports whether a write of the claim may have been applied.
func (l *lockClaim) mayHold() bool { return l.version != 0 || !l.unknownSince.IsZero() }

// validUntil returns when the holder must stop. The last tenth of the ttl is a margin for differences
// between clocks, and for the holder to react.
func (l *lockClaim) validUntil() time.Time { return l.sentAt.Add(l.ttl - l.ttl/10) }

// renewAt returns when the next renewal is due.
func (l *lockClaim) renewAt() time.Time { return l.sentAt.Add(l.ttl / 3) }

// acquire writes until the claim holds the lock, and has enough time left to renew it in the background.
func (l *lockClaim) acquire(ctx context.Context, waiter *lockWaiter, wait bool) error {
	var foundLocked bool
	for round, failures := 0, 0; ; round++ {
		yields, err := waiter.mustYield(ctx), errClaimRefused
		if !yields || l.mayHold() { // A claim that may hold the lock must find out, or it would block all waiters.
			err = l.write(ctx)
		}
		if err == nil && hasPassed(l.renewAt()) {
			// The lease may have run out already. A successful renewal proves that it has not.
			if err = l.write(ctx); err == nil && hasPassed(l.validUntil()) {
				return fmt.Errorf("client: writing the lock %v takes longer than its lease of %v; use a longer lease", l.key, l.ttl)
			}
		}
		switch {
		case err == nil:
			return nil
		case errors.Is(err, errClaimRefused):
			if !wait {
				return fmt.Errorf("%w %v", ErrLocked, l.key)
			}
			if l.version != 0 { // The lock was acquired but has expired, so a new claim starts.
				*l = lockClaim{c: l.c, key: l.key, ttl: l.ttl, owner: newLockOwner()}
			}
			if !yields {
				waiter.reserve(ctx)
			}
			foundLocked, failures = true, 0
		case ctx.Err() == nil:
			if failures++; failures == maxLockFailures || !isTransient(err) {
				return err
			}
			waiter.reservedAt = time.Time{} // Short pauses would use up the permitted failures too soon.
		}
		if waiter.pause(ctx, round) == nil && ctx.Err() == nil {
			continue
		}
		if foundLocked {
			return fmt.Errorf("%w %v: %w", ErrLocked, l.key, ctx.Err())
		}
		return fmt.Errorf("client: lock %v: %w", l.key, ctx.Err())
	}
}

// isTransient reports whether a later call may succeed where this one has failed.
func isTransient(err error) bool {
	_, unknown := errors.AsType[*IndeterminateError](err)
	_, unavailable := errors.AsType[*QuorumError](err)
	return !Denied(err) && (unknown || unavailable || errors.Is(err, ErrUnreachable) || errors.Is(err, ErrRateLimited))
}

// write acquires the lock if the claim has no version yet, and otherwise renews it.
//
// After an unknown outcome, write can simply be called again. Both writes have the same condition, so
// the later one is refused if the earlier one was applied, and a read then recognizes the value. The
// value names the version that it replaces, so that a delayed acquisition cannot pass for a renewal.
func (l *lockClaim) write(ctx context.Context) error {
	body := []byte(l.owner)
	if l.version != 0 {
		body = fmt.Appendf(body, " renews %d", l.version)
	}
	sentAt := time.Now()
	obj, err := l.c.Put(ctx, l.key, Value{ContentType: "text/plain", Body: body, TTL: l.ttl},
		PutOptions{Conditions: Conditions{IfVersion: new(l.version)}})
	if _, unknown := errors.AsType[*IndeterminateError](err); unknown && l.unknownSince.IsZero() {
		l.unknownSince = sentAt
	}
	if errors.Is(err, ErrPrecondition) {
		if l.unknownSince.IsZero() {
			return errClaimRefused
		}
		sentAt = l.unknownSince
		if obj, err = l.read(ctx); errors.Is(err, ErrNotFound) || err == nil && !bytes.Equal(obj.Values[0].Body, body) {
			return errClaimRefused
		}
	}
	switch {
	case err != nil:
		return err
	case obj.Version == 0:
		return fmt.Errorf("client: the response for the lock %v has no version; check whether a proxy removes %s", l.key, headerVersion)
	case l.version == 0:
		l.token = obj.Version
	}
	l.version, l.sentAt, l.unknownSince = obj.Version, sentAt, time.Time{}
	return nil
}

func (l *lockClaim) read(ctx context.Context) (*Object, error) {
	return l.c.Get(ctx, l.key, GetOptions{Quorum: Quorum{Consistency: ConsistencyLinearizable}})
}

// abandon tries briefly to release the claim, even if ctx is done.
func (l *lockClaim) abandon(ctx context.Context) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), abandonTimeout)
	defer cancel()
	_, _ = l.release(ctx) // If this fails, the value expires by itself.
}

// release deletes the lock if it has a value of this claim, and reports whether it had one.
func (l *lockClaim) release(ctx context.Context) (found bool, err error) {
	// A delete is refused again only if another write with an unknown outcome has arrived in between.
	for version := l.version; ; {
		if version != 0 {
			if _, err := l.c.Delete(ctx, l.key, DeleteOptions{Conditions: Conditions{IfVersion: new(version)}}); !errors.Is(err, ErrPrecondition) {
				return err == nil, err
			}
		}
		obj, err := l.read(ctx)
		switch {
		case errors.Is(err, ErrNotFound):
			return false, nil
		case err != nil:
			return false, err
		case obj.Version <= version || !bytes.HasPrefix(obj.Values[0].Body, []byte(l.owner)):
			return false, nil
		}
		version = obj.Version
	}
}
