package web

import (
	"context"
	"time"

	"cartwheel/internal/server/admission"
	"cartwheel/internal/server/httpserver"
)

// MaxMemoryWait limits the total time for which one request, or one line of a batch, waits for memory.
const MaxMemoryWait = 30 * time.Second

// Memory holds the reservations of one request, or of one line of a batch. It is not safe for concurrent use.
type Memory struct {
	Body, Response Reservation
	waited         time.Duration
	ticket         *admission.Ticket // is paused during each wait; may be nil
}

// NewMemory returns empty reservations in the router's budgets.
func (rt *Router) NewMemory() Memory {
	return Memory{Body: rt.BodyBudget.NewReservation(), Response: rt.ResponseBudget.NewReservation()}
}

// Release releases both reservations.
func (m *Memory) Release() {
	m.Body.Release()
	m.Response.Release()
}

// Wait is like [Reservation.Wait] for one of the two reservations, but also ends when MaxMemoryWait is used up.
func (m *Memory) Wait(ctx context.Context, r *Reservation, n int64, timeout time.Duration) error {
	return m.wait(ctx, r, n, forClient, timeout)
}

// AwaitLookup is like Wait for an object that the request reads but does not send, and therefore
// does not queue behind downloads. The caller must resize m.Response before it sends a large body.
func (m *Memory) AwaitLookup(ctx context.Context, n int64, timeout time.Duration) error {
	return m.wait(ctx, &m.Response, n, forLookup, timeout)
}

func (m *Memory) wait(ctx context.Context, r *Reservation, n int64, purpose use, timeout time.Duration) error {
	m.ticket.Pause()
	defer m.ticket.Resume()

	waited, err := r.wait(ctx, n, purpose, min(timeout, MaxMemoryWait-m.waited))
	m.waited += waited
	return err
}

// ReserveResponse reserves n bytes of the response budget until the request finishes, for a response that is already in
// memory, and limits the time that the client has to read it. The request's body must no longer be in use. ReserveResponse
// returns false if the budget stays exhausted.
func (c *Context) ReserveResponse(n int64) bool {
	if n > UncountedBytes && !c.Memory.AwaitResponse(c.ctx, n) {
		return false
	}
	c.SetWriteTimeout(TimeToRead(n))
	return true
}

// AwaitResponse reserves n bytes for a response that is already in memory, and releases m.Body. It waits only if the body
// budget can account for the response in the meantime. That is always so for a put that returns its own value.
func (m *Memory) AwaitResponse(ctx context.Context, n int64) bool {
	defer m.Body.Release()
	switch {
	case n <= m.Response.Size(), m.Response.Resize(n):
		return true
	case m.Body.ResizeNow(n):
		return m.Wait(ctx, &m.Response, n, MaxMemoryWait) == nil
	}
	return m.Response.ResizeNow(n)
}

// resumeBody must be called before the body is read further, if the request may have waited for memory or for its turn. The wait does not
// count against the client's time for the body, and may have hidden that the client has disconnected.
func (c *Context) resumeBody() {
	if waited := c.Memory.waited + c.turn.bodyDelay; waited > 0 {
		c.setReadDeadline(c.start.Add(httpserver.ReadTimeout + waited))
		httpserver.SetBodyDelay(c.ctx, waited)
	}
}
