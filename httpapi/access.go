package httpapi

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
func (x *exchange) admit(need right, r *http.Request) *failure {
	if need == adminProcess && !x.caller.enforced() && (!local(r) || x.api.cfg.Guard.Embedded(r)) {
		return x.deny(notLocal, r)
	}
	// A browser that asks for "/" is only led to the page, which asks for the token itself.
	if x.caller.policy == nil || need == anybody || r.URL.Path == "/" && ui.Wanted(r) {
		return nil
	}
	if f := x.permit(need, r); f != nil || !need.aboutBuckets() {
		return f
	}
	return x.limit(r)
}

// permit refuses a caller that lacks a right. In the mode observe it only takes note.
func (x *exchange) permit(need right, r *http.Request) *failure {
	c := &x.caller
	d := c.denial
	if c.token != nil && !need.heldBy(c.token, need.subject(x, r)) {
		d = &denial{http.StatusForbidden, forbidden, "beyond its role or buckets", need.lackedBy(c.token)}
	}
	if d == nil {
		return nil
	}
	if c.enforced() {
		return x.deny(d, r)
	}
	if !c.observed { // a batch asks again for each write
		c.observed = true
		x.api.cfg.Access.Observed(c.Client, d.why, x.start)
		x.api.cfg.Access.Refused(x.event(r, "observed", d.why, d.status))
	}
	return nil
}

func (x *exchange) limit(r *http.Request) *failure {
	wait := x.api.cfg.Access.Admit(x.caller.Client, x.start)
	if wait == 0 {
		return nil
	}
	x.Header()["Retry-After"] = []string{strconv.Itoa(int(math.Ceil(wait.Seconds())))}
	text := fmt.Sprintf("rate limit exceeded: this node allows each client %d requests per second; try again later\n", x.caller.policy.Rate)
	return x.deny(&denial{http.StatusTooManyRequests, tooFast, "too many requests", text}, r)
}

// charge counts further operations of an admitted request against the caller's limit.
func (x *exchange) charge(operations int) {
	if x.caller.policy != nil {
		x.api.cfg.Access.Charge(x.caller.Client, time.Now(), operations)
	}
}

func (x *exchange) deny(d *denial, r *http.Request) *failure {
	switch d.status {
	case http.StatusUnauthorized:
		x.Header().Set("WWW-Authenticate", challenge(r))
	case http.StatusUpgradeRequired:
		x.Header().Set("Upgrade", "TLS/1.2, HTTP/1.1")
		x.Header().Add("Connection", "Upgrade")
	}
	if x.caller.policy != nil {
		x.api.cfg.Access.Refused(x.event(r, "refused", d.why, d.status))
	}
	return refusal(d.status, d.reason, d.text)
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
func (x *exchange) audit(r *http.Request) {
	x.api.cfg.Access.Acted(x.event(r, "allowed", "", cmp.Or(x.status, http.StatusInternalServerError)))
}

func (x *exchange) event(r *http.Request, outcome, why string, status int) auth.Event {
	return auth.Event{Client: x.caller.Client, Time: x.start, Method: r.Method, Target: r.URL.RequestURI(),
		RequestID: cmp.Or(header(r.Header, "X-Cartwheel-Request-Id"), header(r.Header, "X-Request-Id")),
		Outcome:   outcome, Why: why, Status: status}
}
