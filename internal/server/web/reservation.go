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
	keptBytes int64  // its share of Budget.keptBytes
	ticket    uint64 // its place in the queue, which it keeps for later waits; 0 before the first wait
}

// waiter is a reservation in the queue of a Budget.
type waiter struct {
	ticket  uint64
	missing int64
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

// Resize changes the size to n bytes without waiting. It refuses to grow if the bytes are not free, or if other requests wait.
func (r *Reservation) Resize(n int64) bool { return r.resize(n, false) }

// ResizeAhead is like Resize for a holder that may wait before it releases the bytes, such as a batch that reads ahead. It
// fails if such holders have used up their part of the budget. It may overtake the queue, which never depends on that part.
func (r *Reservation) ResizeAhead(n int64) bool {
	before := r.keptBytes
	if r.setKept(n) && r.resize(n, true) {
		return true
	}
	r.setKept(before)
	return false
}

func (r *Reservation) resize(n int64, mayOvertake bool) bool {
	b := r.budget
	if !b.add(b.charge(n)-b.charge(r.size), mayOvertake) {
		return false
	}
	r.size = n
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
	b := r.budget
	if !b.canHold(n) {
		return 0, ErrBudgetExhausted
	}

	if w := r.enqueue(n); w != nil {
		err = b.await(ctx, w, timeout)
		waited = time.Since(w.since)
		b.waits.Add(1)
		b.waitTime.Add(int64(waited))
	}
	if err == nil {
		r.size = n
	}
	return waited, err
}

// enqueue asks for a size of n bytes. It returns nil if they are granted at once.
func (r *Reservation) enqueue(n int64) *waiter {
	b := r.budget
	b.mu.Lock()
	defer b.mu.Unlock()

	if r.size > r.keptBytes {
		b.used.Add(-b.charge(r.size))
		r.size = 0
	}
	if r.ticket == 0 {
		b.lastTicket++
		r.ticket = b.lastTicket
	}

	missing := b.charge(n) - b.charge(r.size)
	place, _ := slices.BinarySearchFunc(b.queue, r.ticket, func(w *waiter, ticket uint64) int { return cmp.Compare(w.ticket, ticket) })
	defer b.grantLocked()
	if place == 0 && missing <= b.free() {
		b.used.Add(missing)
		return nil
	}

	w := &waiter{ticket: r.ticket, missing: missing, since: time.Now(), granted: make(chan struct{})}
	b.queue = slices.Insert(b.queue, place, w)
	return w
}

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

// grantLocked serves the queue from its front, until a reservation does not fit.
func (b *Budget) grantLocked() {
	for len(b.queue) > 0 && b.queue[0].missing <= b.free() {
		b.used.Add(b.queue[0].missing)
		close(b.queue[0].granted)
		b.queue = b.queue[1:]
	}
}
