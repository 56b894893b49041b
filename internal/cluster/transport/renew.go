package transport

import (
	"math"
	"slices"
)

// A connection is outdated when a certificate or the mode of either side has changed. Only the caller can replace it without
// failing a call: new calls wait for the next connection, and the old one ends with its last answer. So the other side asks
// the caller to do that.

// renewID is the id of an answer that asks for a new connection. No call has it, so an older version ignores the answer.
const renewID = math.MaxUint64

// review asks the caller, once, to replace an outdated connection. It reports whether the connection must end even if the
// caller does not.
func (c *incoming) review() (distrusted bool) {
	asked := c.session.outdated
	if c.session.review() && !asked {
		c.answer(renewID, Response{})
	}
	return c.session.refused()
}

// renew sends further calls to a new connection, if c is the present one.
func (p *peer) renew(c *outgoing) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.mu.cur != c || p.mu.stopped != nil || !c.retire() {
		return
	}
	p.mu.cur = p.newOutgoing()
	p.mu.cur.heard = c.heard // the peer is not silent while it speaks on either
	p.mu.renewed = append(p.drainingLocked(), c)
}

// drainingLocked returns the renewed connections that still have calls.
func (p *peer) drainingLocked() []*outgoing {
	p.mu.renewed = slices.DeleteFunc(p.mu.renewed, (*outgoing).idle)
	return p.mu.renewed
}
