package client

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"time"
)

// The reasons for which a [Lease] ends.
var (
	// ErrLeaseLost means that the lease could not be renewed in time, or that another client has changed
	// or deleted its key.
	ErrLeaseLost = errors.New("client: the lease was lost")
	// ErrUnlocked means that [Lease.Unlock] has ended the lease.
	ErrUnlocked = errors.New("client: the lock was released")
)

// suspendCheckInterval is how often a lease looks at the wall clock, because timers stop while the machine is suspended.
const suspendCheckInterval = time.Second

// Lease is a lock that [Client.Lock] has acquired. It is safe for concurrent use.
//
// A lease alone cannot exclude a holder that is paused, or whose request is delayed, until after the
// lease has expired. The resource that the lock protects must therefore check [Lease.Token].
type Lease struct {
	token   uint64
	ctx     context.Context // is done when the lease has ended, and its cause says why
	end     context.CancelCauseFunc
	stopped chan struct{} // is closed when the renewing goroutine has returned

	withdrawal sync.WaitGroup // the goroutine that deletes the holder's reservation

	mu         sync.Mutex // guards the next three fields
	validUntil time.Time  // has a monotonic clock reading
	expiry     *time.Timer
	renewalErr error // the failure of the latest renewal, or nil

	unlockMu    sync.Mutex // guards the next two fields, once stopped is closed
	claim       *lockClaim
	releaseSent bool
}

// startLease starts to renew a claim that holds its lock. The renewals carry the values of ctx.
func startLease(ctx context.Context, claim *lockClaim) *Lease {
	l := &Lease{token: claim.token, claim: claim, validUntil: claim.validUntil(), stopped: make(chan struct{})}
	l.ctx, l.end = context.WithCancelCause(context.WithoutCancel(ctx))

	// The timer ends the lease on time even if a renewal hangs.
	l.mu.Lock()
	defer l.mu.Unlock()
	l.expiry = time.AfterFunc(l.untilNextCheckLocked(), l.checkExpiry)

	go l.keepRenewing()
	return l
}

// Token returns the fencing token, which is the version of the write that acquired the lock. Renewals do
// not change it, and every later holder of the lock has a higher token. Send the token with each request
// to the protected resource, which must refuse a token that is lower than the highest one it has seen.
// A token needs 64 bits of storage, even if the first tokens of a cluster are small. It fits into an int64.
func (l *Lease) Token() uint64 { return l.token }

// Done returns a channel that is closed when the lease ends. Unless the lease is renewed, that happens
// nine tenths of the ttl after the client began to send the latest successful write. The lock has not yet
// expired by then, provided that most clocks of the nodes are right within the remaining tenth. If
// another client changes the key, the channel is closed at the next renewal. If the lease has run out while the
// machine was suspended, the channel is closed within a second after the machine has resumed.
func (l *Lease) Done() <-chan struct{} {
	l.endIfExpired()
	return l.ctx.Done()
}

// Err returns nil while the lease is held. Afterwards it returns [ErrUnlocked], or an error that matches
// [ErrLeaseLost].
func (l *Lease) Err() error {
	l.endIfExpired()
	return context.Cause(l.ctx)
}

// Unlock ends the lease, waits until its renewals have stopped, and deletes the lock unless another client
// has acquired it. The error matches [ErrLeaseLost] if the lease was lost before. After any other error,
// call Unlock again or let the lock expire.
func (l *Lease) Unlock(ctx context.Context) error {
	defer l.withdrawal.Wait()
	l.endIfExpired()
	l.end(ErrUnlocked)
	<-l.stopped
	l.unlockMu.Lock()
	defer l.unlockMu.Unlock()
	found, err := l.claim.release(ctx)
	isRepeated := l.releaseSent
	l.releaseSent = true
	if cause := context.Cause(l.ctx); errors.Is(cause, ErrLeaseLost) {
		return cause
	}
	if err == nil && !found && !isRepeated {
		return l.lostError(errClaimRefused.Error())
	}
	return err
}

func (l *Lease) lostError(reason string) error {
	return fmt.Errorf("%w for %v: %s", ErrLeaseLost, l.claim.key, reason)
}

// endIfExpired ends the lease if its time is up. The methods call it too, because they may run before the
// timer when the process resumes after a pause.
func (l *Lease) endIfExpired() {
	l.mu.Lock()
	defer l.mu.Unlock()
	switch {
	case !hasPassed(l.validUntil):
	case l.renewalErr != nil:
		l.end(l.lostError("it was not renewed in time: " + l.renewalErr.Error()))
	default:
		l.end(l.lostError("it was not renewed in time"))
	}
}

// checkExpiry ends the lease if its time is up, and otherwise sets the timer again.
func (l *Lease) checkExpiry() {
	l.endIfExpired()

	l.mu.Lock()
	defer l.mu.Unlock()
	if l.ctx.Err() == nil {
		l.expiry.Reset(l.untilNextCheckLocked())
	}
}

func (l *Lease) untilNextCheckLocked() time.Duration {
	return min(time.Until(l.validUntil), suspendCheckInterval)
}

// hasPassed reports whether t has passed on the monotonic clock or on the wall clock. The monotonic clock stops while the
// machine is suspended, and the wall clock can be set back.
func hasPassed(t time.Time) bool {
	now := time.Now()
	return !now.Before(t) || !now.Round(0).Before(t.Round(0))
}

// keepRenewing renews the lease until it ends.
func (l *Lease) keepRenewing() {
	defer close(l.stopped)
	defer l.expiry.Stop()
	next := time.NewTimer(time.Until(l.claim.renewAt()))
	defer next.Stop()
	for {
		select {
		case <-next.C:
		case <-l.ctx.Done():
			return
		}
		l.endIfExpired() // After a suspend, this timer may be the first to fire.

		// A renewal that hangs must leave time for another one, which goes to the next endpoint.
		ctx, cancel := context.WithTimeout(l.ctx, l.claim.ttl/4)
		err := l.claim.write(ctx)
		cancel()
		if errors.Is(err, errClaimRefused) {
			l.end(l.lostError(err.Error()))
			return
		}
		l.recordRenewal(err)
		pause := min(l.claim.ttl/20, backoffMax)
		next.Reset(max(time.Until(l.claim.renewAt()), pause/2+rand.N(pause/2)))
	}
}

// recordRenewal extends the lease as far as the claim allows. A lease that has ended stays ended.
func (l *Lease) recordRenewal(err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.renewalErr, l.validUntil = err, l.claim.validUntil()
}
