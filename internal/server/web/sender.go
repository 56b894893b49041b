package web

import (
	"bytes"
	"io"
	"net/http"

	"cartwheel/internal/base/sender"
)

// This file refuses a change whose client has stopped waiting, because that client may already have made a later change at
// another node. See docs/design/causality.md#abandoned-writes.

// maxBodyBeforeCheck is the size up to which the router reads a body before it checks the sender.
const maxBodyBeforeCheck = 4 << 10

// SenderLeft returns the error for a change that was not made, because its client may have stopped waiting.
func SenderLeft() *Error { return TryLater(Unavailable, sender.ErrLeft.Error()+"\n") }

// routerChecksSender reports whether the router must check the sender of a request. The method decides, so a new route is
// covered without a declaration. A write of a key is checked later, when it gets its version.
func routerChecksSender(method string, op *Op) bool {
	isRead := method == http.MethodGet || method == http.MethodHead
	return !isRead && !op.Writes
}

// runHandler runs the route's handler, unless the request is a change that its client has abandoned.
func (c *Context) runHandler(route *Route, r *http.Request) *Error {
	client := sender.Of(r.Context())
	if client == nil || !routerChecksSender(r.Method, route.Op) {
		return route.Handler(c, r)
	}

	r, _, err := c.withSmallBodyRead(r, maxBodyBeforeCheck)
	if err != nil {
		return c.BodyError(err)
	}
	if client.HasLeft() {
		return SenderLeft()
	}
	return route.Handler(c, r)
}

// withSmallBodyRead returns a request whose body, if it is small, has been read from the connection. An unread body would
// hide a TLS close alert, and some handlers ignore their body. After a larger body, ReadBody checks the sender again.
func (c *Context) withSmallBodyRead(r *http.Request, limit int64) (_ *http.Request, isWhole bool, _ error) {
	if r.ContentLength == 0 || r.ContentLength > limit {
		return r, r.ContentLength == 0, nil
	}

	c.unread = r.Body // Reading sends "100 Continue", so the rest of a chunked body must be discarded.
	start, err := io.ReadAll(io.LimitReader(r.Body, limit))
	if err != nil {
		return r, false, err
	}

	buffered := *r // net/http examines the body of the original request when it responds.
	buffered.Body = io.NopCloser(io.MultiReader(bytes.NewReader(start), r.Body))
	isWhole = r.ContentLength > 0 || int64(len(start)) < limit
	return &buffered, isWhole, nil
}
