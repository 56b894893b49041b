package web

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"
)

// ErrBudgetExhausted is the error of a reservation that was not granted in time, or that is larger than its budget.
var ErrBudgetExhausted = errors.New("the budget is used up")

// Reservation is the part of a Budget that one request holds. It is not safe for concurrent use. The zero value holds
// nothing, and can only be released.
type Reservation struct {
	budget    *Budget
	size      int64
	claim     claim
	keptBytes int64  // its share of Budget.keptBytes
	ticket    uint64 // its place in the queue, which it keeps for later waits; 0 before the first wait
}

// waiter is a reservation in the queue of a Budget.
type waiter struct {
	change
	ticket  uint64
	since   time.Time
	granted chan struct{}
}

// NewReservation returns an empty reservation.
func (b *Budget) NewReservation() Reservation { return Reservation{budget: b} }

// Size returns the number of reserved bytes.
func (r *Reservation) Size() int64 { return r.size }

// Release returns all bytes to the budget.
func (r *Reservation) Release() {
	if r.size > 0 || r.keptBytes > 0 {
		r.setKept(0)
		r.Resize(0)
	}
}

// Resize changes the size to n bytes without waiting. It refuses to grow if the bytes are not free, or if it would have to queue.
func (r *Reservation) Resize(n int64) bool { return r.resize(n, forClient, false) }

// ResizeAhead is like Resize for a holder that may wait before it releases the bytes, such as a batch that reads ahead. It
// fails if such holders have used up their part of the budget. It may overtake the queue, which never depends on that part.
func (r *Reservation) ResizeAhead(n int64) bool {
	before := r.keptBytes
	if r.setKept(n) && r.resize(n, forClient, true) {
		return true
	}
	r.setKept(before)
	return false
}

// ResizeNow is like Resize for a holder that would fail instead of waiting. It succeeds whenever
// the bytes are free. The holder counts as no overtaker, because its client may be slow.
func (r *Reservation) ResizeNow(n int64) bool { return r.resize(n, forUnqueued, true) }

func (r *Reservation) resize(n int64, purpose use, mayOvertake bool) bool {
	b := r.budget
	b.mu.Lock()
	defer b.mu.Unlock()

	ahead := b.waiters
	if mayOvertake {
		ahead = waitersAhead{}
	}
	c := change{held: r.claim, wanted: claim{bytes: b.charge(n), use: purpose}}
	if !b.admitLocked(&c, ahead).isAdmitted() {
		return false
	}

	r.size, r.claim = n, c.wanted
	b.grantAfterResizeLocked()
	return true
}

// setKept asks for the right to keep n bytes while the holder waits.
func (r *Reservation) setKept(n int64) bool {
	if n == r.keptBytes {
		return true
	}

	b := r.budget
	b.mu.Lock()
	defer b.mu.Unlock()
	total := b.keptBytes - r.keptBytes + n
	if total > b.limit-b.maxCharge() {
		return false
	}
	b.keptBytes = total
	r.keptBytes = n
	return true
}

// Wait changes the size to n bytes, and waits up to timeout for them. Unless the holder has the right to keep its bytes, Wait
// releases them first, so they must no longer be in use. The error is ErrBudgetExhausted or that of ctx.
func (r *Reservation) Wait(ctx context.Context, n int64, timeout time.Duration) (waited time.Duration, err error) {
	return r.wait(ctx, n, forClient, timeout)
}

func (r *Reservation) wait(ctx context.Context, n int64, purpose use, timeout time.Duration) (waited time.Duration, err error) {
	b := r.budget
	if !b.canHold(n) {
		return 0, ErrBudgetExhausted
	}

	if w := r.enqueue(claim{bytes: b.charge(n), use: purpose}); w != nil {
		err = b.await(ctx, w, timeout)
		waited = time.Since(w.since)
		b.waits.Add(1)
		b.waitTime.Add(int64(waited))
		if err != nil {
			return waited, err
		}
		r.claim = w.wanted
	}
	r.size = n
	return waited, nil
}

// enqueue asks for a claim. It returns nil if the claim is granted at once.
func (r *Reservation) enqueue(wanted claim) *waiter {
	b := r.budget
	b.mu.Lock()
	defer b.mu.Unlock()

	if r.size > r.keptBytes {
		r.size = 0
	}
	kept := claim{bytes: b.charge(r.size)} // A waiter does not finish soon, so it counts as no overtaker.
	b.applyLocked(change{held: r.claim, wanted: kept})
	r.claim = kept

	if r.ticket == 0 {
		b.lastTicket++
		r.ticket = b.lastTicket
	}

	c := change{held: kept, wanted: wanted}
	if len(b.queue) == 0 && b.admitLocked(&c, waitersAhead{}).isAdmitted() {
		r.claim = c.wanted
		return nil
	}

	w := &waiter{change: c, ticket: r.ticket, since: time.Now(), granted: make(chan struct{})}
	place, _ := slices.BinarySearchFunc(b.queue, w, compareTickets)
	b.queue = slices.Insert(b.queue, place, w)
	b.grantLocked()

	select {
	case <-w.granted:
		r.claim = w.wanted
		return nil
	default:
		return w
	}
}

func compareTickets(x, y *waiter) int { return cmp.Compare(x.ticket, y.ticket) }

// await blocks until w has its bytes. After an error, w has left the queue without them.
func (b *Budget) await(ctx context.Context, w *waiter, timeout time.Duration) error {
	timer := time.NewTimer(timeout)
	defer timer.Stop()
	select {
	case <-w.granted:
		return nil
	case <-timer.C:
	case <-ctx.Done():
	}

	b.mu.Lock()
	defer b.mu.Unlock()
	place := slices.Index(b.queue, w)
	if place < 0 {
		return nil // The bytes were granted at the same moment.
	}
	b.queue = slices.Delete(b.queue, place, place+1)
	b.grantLocked()
	return cmp.Or(ctx.Err(), ErrBudgetExhausted)
}

// grantAfterResizeLocked is grantLocked for an unchanged queue. Short reads pass any number of
// waiting downloads, and must not pay for visiting them.
func (b *Budget) grantAfterResizeLocked() {
	allAwaitShare := b.waiters == waitersAhead{hasDownload: true}
	if allAwaitShare && !b.hasShareFor(b.queue[0].change) {
		return
	}
	b.grantLocked()
}

// grantLocked serves all waiters that the rules admit, and summarizes the others in b.waiters.
func (b *Budget) grantLocked() {
	b.waiters = waitersAhead{}
	remaining := b.queue[:0]
	for _, w := range b.queue {
		switch d := b.admitLocked(&w.change, b.waiters); {
		case d.isAdmitted():
			close(w.granted)
			continue
		case d == awaitShare:
			b.waiters.hasDownload = true
		case b.waiters.missing == 0:
			b.waiters.missing = w.missing()
			b.blockedSince = w.since
		}
		remaining = append(remaining, w)
	}

	clear(b.queue[len(remaining):])
	b.queue = remaining
}
