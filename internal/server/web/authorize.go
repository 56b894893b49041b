package web

import (
	"cmp"
	"fmt"
	"math"
	"net/http"
	"strconv"
	"time"

	"cartwheel/internal/server/auth"
	"cartwheel/internal/server/ui"
)

// admit is the one place where a request is let in. It comes before every handler, so a refusal tells nothing of what
// exists.
func (c *Context) admit(need Permission, r *http.Request) *Error {
	if need == AdminProcess && !c.caller.enforced() && (!local(r) || c.router.cfg.Guard.Embedded(r)) {
		return c.deny(notLocal, r)
	}
	// A browser that asks for "/" is only led to the page, which asks for the token itself.
	if c.caller.policy == nil || need == Public || r.URL.Path == "/" && ui.Wanted(r) {
		return nil
	}
	if e := c.Authorize(need, r); e != nil || !need.aboutBuckets() {
		return e
	}
	return c.limit(r)
}

// Authorize refuses a caller that lacks a right. In the mode observe it only takes note.
func (c *Context) Authorize(need Permission, r *http.Request) *Error {
	cl := &c.caller
	d := cl.denial
	if cl.token != nil && !need.heldBy(cl.token, need.subject(c, r)) {
		d = &denial{http.StatusForbidden, Forbidden, "beyond its role or buckets", need.lackedBy(cl.token)}
	}
	if d == nil {
		return nil
	}
	if cl.enforced() {
		return c.deny(d, r)
	}
	if !cl.observed { // a batch asks again for each write
		cl.observed = true
		c.router.cfg.Access.Observed(cl.Client, d.why, c.start)
		c.router.cfg.Access.Refused(c.event(r, "observed", d.why, d.status))
	}
	return nil
}

func (c *Context) limit(r *http.Request) *Error {
	wait := c.router.cfg.Access.Admit(c.caller.Client, c.start)
	if wait == 0 {
		return nil
	}
	c.Header()["Retry-After"] = []string{strconv.Itoa(int(math.Ceil(wait.Seconds())))}
	text := fmt.Sprintf("rate limit exceeded: this node allows each client %d requests per second; try again later\n", c.caller.policy.Rate)
	return c.deny(&denial{http.StatusTooManyRequests, RateLimited, "too many requests", text}, r)
}

// Charge counts further operations of an admitted request against the caller's limit.
func (c *Context) Charge(operations int) {
	if c.caller.policy != nil {
		c.router.cfg.Access.Charge(c.caller.Client, time.Now(), operations)
	}
}

func (c *Context) deny(d *denial, r *http.Request) *Error {
	switch d.status {
	case http.StatusUnauthorized:
		c.Header().Set("WWW-Authenticate", challenge(r))
	case http.StatusUpgradeRequired:
		c.Header().Set("Upgrade", "TLS/1.2, HTTP/1.1")
		c.Header().Add("Connection", "Upgrade")
	}
	if c.caller.policy != nil {
		c.router.cfg.Access.Refused(c.event(r, "refused", d.why, d.status))
	}
	return NewError(d.status, d.reason, d.text)
}

// challenge is Riak's, which makes browsers and libraries send a password. Neither the node's page wants that, nor
// anybody on a connection that others can read.
func challenge(r *http.Request) string {
	if len(r.Header["X-Requested-With"]) > 0 || !private(r) {
		return `Bearer realm="cartwheel"`
	}
	return `Basic realm="Riak"`
}

// audit records an admin's request after its answer. One that has none has panicked.
func (c *Context) audit(r *http.Request) {
	c.router.cfg.Access.Acted(c.event(r, "allowed", "", cmp.Or(c.status, http.StatusInternalServerError)))
}

func (c *Context) event(r *http.Request, outcome, why string, status int) auth.Event {
	return auth.Event{Client: c.caller.Client, Time: c.start, Method: r.Method, Target: r.URL.RequestURI(),
		RequestID: cmp.Or(HeaderValue(r.Header, "X-Cartwheel-Request-Id"), HeaderValue(r.Header, "X-Request-Id")),
		Outcome:   outcome, Why: why, Status: status}
}
