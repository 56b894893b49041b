package objects

import (
	"cartwheel/internal/server/web"
	"cartwheel/vclock"
)

// writeWasStored is appended to the error of a put that succeeded but whose body cannot be
// returned. Without it, the client might repeat the write and create a sibling.
const writeWasStored = "The write was stored.\n"

// reserveResponse reserves the n bytes of a large response from the response budget until the request finishes, and limits
// the time that the client has to read them. It returns a 503 error if the budget is exhausted.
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

// Retain implements [keyops.Source]. The reservation is capped, so that an oversized object leaves memory for the value that
// replaces it.
func (q *Request) Retain(o vclock.Object) error {
	if !q.reserveBody(min(o.ValueBytes(), web.OversizedBytes)) {
		return web.OutOfMemory()
	}
	return nil
}

// reserveBody reserves n bytes of the body budget until the operation ends. It returns false if the budget is exhausted.
func (q *Request) reserveBody(n int64) bool {
	if n > web.UncountedBytes {
		if !q.group.router.BodyBudget.Take(n) {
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
