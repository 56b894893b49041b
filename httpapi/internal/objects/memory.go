package objects

import (
	"context"
	"time"

	"cartwheel/internal/server/web"
	"cartwheel/vclock"
)

// writeWasStored is appended to the error of a put that succeeded but whose body cannot be
// returned. Without it, the client might repeat the write and create a sibling.
const writeWasStored = "The write was stored.\n"

// reserveResponse reserves the n bytes of a large response from the response budget until the request finishes, and limits
// the time that the client has to read them. It returns a 503 error if the budget stays exhausted.
func reserveResponse(c *web.Context, n int64) *web.Error {
	if n <= web.UncountedBytes || c.Head || c.ReserveResponse(n) {
		return nil
	}
	return responseMemoryError(c.Op)
}

func responseMemoryError(op *web.Op) *web.Error {
	e := web.OutOfMemory()
	if op == web.OpPut || op == web.OpUpdate {
		e.Textf("%s%s", e, writeWasStored)
	}
	return e
}

// memory returns the reservations of the single request or the line.
func (q *Request) memory() *web.Memory {
	if q.c == nil {
		return &q.lineMemory
	}
	return &q.c.Memory
}

// resizeResponse sets the response reservation to n bytes, unless it would have to wait.
func (q *Request) resizeResponse(n int64) bool {
	if q.turn.isAhead() {
		return q.memory().Response.ResizeAhead(n)
	}
	return q.memory().Response.Resize(n)
}

// reserveLineResult is the counterpart of reserveResponse for a line. While the line waits, the body budget accounts for the
// result, as far as that is larger than the line's part of the request body.
func (q *Request) reserveLineResult(ctx context.Context, n int64) bool {
	if q.resizeResponse(n) {
		return true
	}

	defer q.releaseBody()
	q.prepaidBytes = 0
	if !q.reserveBody(n - int64(len(q.body))) {
		return false
	}

	m := q.memory()
	m.Response.Release()
	deadline := time.Now().Add(q.Options.Timeout)
	deadline = deadline.Add(q.turn.await())
	return m.Wait(ctx, &m.Response, n, time.Until(deadline)) == nil
}

// Retain implements [keyops.Source]. The reservation is capped, so that an oversized object leaves memory for the value that
// replaces it.
func (q *Request) Retain(o vclock.Object) error {
	n := min(o.ValueBytes(), web.OversizedBytes)
	if q.hasBody {
		if !q.reserveBody(n) {
			return web.OutOfMemory()
		}
		return nil
	}

	// The put must not hold memory while it waits for that of its body, so it reserves either both or nothing.
	if n <= web.UncountedBytes {
		q.c.Memory.Body.Release()
		return nil
	}
	n += web.MaxBodyBytes(q.r, q.valueLimit())
	if !q.c.Memory.Body.Resize(n) {
		q.neededBytes = n
		return web.OutOfMemory()
	}
	return nil
}

// reserveBody reserves n bytes of the body budget until the operation ends. It returns false if the budget is exhausted.
func (q *Request) reserveBody(n int64) bool {
	if n > max(web.UncountedBytes, q.prepaidBytes) {
		if !q.group.router.BodyBudget.Take(n) {
			q.neededBytes = n
			return false
		}
		q.reserved += n
	}
	return true
}

func (q *Request) releaseBody() {
	if q.reserved > 0 {
		q.group.router.BodyBudget.Give(q.reserved)
		q.reserved = 0
	}
}
