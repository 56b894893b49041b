package transport

import (
	"math"
	"slices"
)

// A connection is outdated when the certificate or the TLS mode of either side has changed. Only
// the calling side can replace a connection without failing any call: new calls wait for the new
// connection, and the old one closes after its last response. The accepting side therefore asks the
// caller to replace it.

// renewID is the id of a special response that asks the caller to reconnect. No call has this id.
const renewID = math.MaxUint64

// requestRenewalIfOutdated asks the caller, once, to replace an outdated connection. It reports
// whether the peer is no longer trusted, in which case the connection must close even if the caller
// ignores the request.
func (c *incoming) requestRenewalIfOutdated() (distrusted bool) {
	alreadyRequested := c.session.outdated
	if c.session.needsRenewal() && !alreadyRequested {
		c.sendResponse(renewID, Response{})
	}
	return c.session.isRefused()
}

// renewConn retires c and directs new calls to a new connection, if c is the current connection.
func (p *peer) renewConn(c *outgoing) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.mu.cur != c || p.mu.stopped != nil || !c.tryRetire() {
		return
	}
	p.mu.cur = p.newOutgoing()
	p.mu.cur.lastActivity = c.lastActivity // Activity on either connection counts for the peer.
	p.mu.draining = append(p.drainingLocked(), c)

	roundTrip, _ := p.roundTrip.get()
	p.mu.renewalDue = p.t.clock.now() + handshakeRoundTrips*roundTrip
}

// drainingLocked returns the replaced connections that still have calls in flight, and forgets the
// others. The caller holds p.mu.
func (p *peer) drainingLocked() []*outgoing {
	p.mu.draining = slices.DeleteFunc(p.mu.draining, (*outgoing).isIdle)
	return p.mu.draining
}
