package client

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"time"
)

// A client that waits for a lock writes a reservation to a second key, unless that key has the reservation of a client that
// has waited longer. No client tries to acquire the lock ahead of an older reservation, so the oldest waiter cannot starve.
//
// A reservation decides only who tries next. The lock's own key excludes other holders, including clients that know nothing
// about reservations. A request for a reservation that fails therefore costs only fairness, and does not fail the acquisition.

const (
	// reservationTTL is the longest time for which a waiter that has crashed keeps others from a free lock.
	reservationTTL = 5 * time.Second
	// reservationTimeout limits a request for the reservation, whose owners may be down while those of the lock are up.
	reservationTimeout = time.Second
	// maxReservedBackoff is the highest round of sleepBackoff for the waiter that all others are waiting for.
	maxReservedBackoff = 2
	// ticketTimeLayout has a fixed width, so that an older ticket is a smaller string.
	ticketTimeLayout = "2006-01-02T15:04:05.000000Z"
)

// lockWaiter keeps the reservation of one call of Lock. It is not safe for concurrent use.
type lockWaiter struct {
	c      *Client
	key    Key
	ticket string // the value of the reservation: when the call began, and who made it

	hasWritten    bool      // the key may have the ticket
	reservedAt    time.Time // when the ticket was last written, or zero if it is not known to be there
	reservedPolls int       // the number of pauses since the waiter got the reservation
}

func newLockWaiter(l *lockClaim) *lockWaiter {
	key, hash := l.key, sha256.Sum256([]byte(l.key.Key)) // The lock's own name may already have the maximum length.
	key.Key = fmt.Sprintf("cartwheel:lock-waiter:%x", hash[:16])
	return &lockWaiter{c: l.c, key: key, ticket: time.Now().UTC().Format(ticketTimeLayout) + " " + l.owner}
}

// withReservationTimeout returns a context for one request, which leaves at least half of the caller's time for the lock.
func withReservationTimeout(ctx context.Context) (context.Context, context.CancelFunc) {
	timeout := reservationTimeout
	if deadline, ok := ctx.Deadline(); ok {
		timeout = min(timeout, time.Until(deadline)/2)
	}
	return context.WithTimeout(ctx, timeout)
}

// mustYield reports whether a client that has waited longer is known to have the reservation.
func (w *lockWaiter) mustYield(ctx context.Context) bool {
	ctx, cancel := withReservationTimeout(ctx)
	defer cancel()
	obj, err := w.c.Get(ctx, w.key, GetOptions{Quorum: Quorum{Consistency: ConsistencyLinearizable}})
	if errors.Is(err, ErrNotFound) || err == nil && string(obj.Values[0].Body) != w.ticket {
		w.reservedAt, w.reservedPolls = time.Time{}, 0
	}
	return err == nil && string(obj.Values[0].Body) < w.ticket
}

// reserve writes the ticket, unless it has done so recently. The write has no condition, because a distant client could lose
// every compare-and-set. If the write replaces an older ticket, the owner of that ticket restores it at its next poll.
func (w *lockWaiter) reserve(ctx context.Context) {
	now := time.Now()
	if now.Sub(w.reservedAt) < reservationTTL/2 {
		return
	}
	ctx, cancel := withReservationTimeout(ctx)
	defer cancel()
	w.hasWritten = true
	value := Value{ContentType: "text/plain", Body: []byte(w.ticket), TTL: reservationTTL}
	if _, err := w.c.Put(ctx, w.key, value, PutOptions{Quorum: Quorum{Consistency: ConsistencyLinearizable}}); err == nil {
		w.reservedAt = now
	}
}

// pause sleeps after the given round of polling, and for a shorter time if the waiter has the reservation.
func (w *lockWaiter) pause(ctx context.Context, round int) error {
	if !w.reservedAt.IsZero() {
		round = min(w.reservedPolls, maxReservedBackoff)
		w.reservedPolls++
	}
	return sleepBackoff(ctx, round)
}

// withdraw deletes the reservation if it is this waiter's, even if ctx is done.
func (w *lockWaiter) withdraw(ctx context.Context) {
	if w.hasWritten {
		(&lockClaim{c: w.c, key: w.key, owner: w.ticket}).abandon(ctx)
	}
}
