package web

import (
	"net/http"

	"cartwheel/ring"
)

// This file keeps a node from answering for a cluster that it has not joined, or from which it is cut off.

// Source says where the response of a route comes from, and thereby when the node knows enough to give it.
type Source uint8

const (
	// FromMembers is for a handler that contacts the members that it needs, and says so if it cannot reach them. The
	// route fails with 503 until the node has joined a cluster, so the handler always finds a ring.
	FromMembers Source = iota
	// FromMetadata is for a handler that reads or changes this node's copy of the cluster's metadata, such as the bucket
	// properties. In addition to the rule of FromMembers, the response has IsolatedHeader and a warning unless the node
	// reaches a majority of the members.
	FromMetadata
	// FromNode is for a handler that describes only this node. The route is always served.
	FromNode
)

// IsolatedHeader marks a response that rests on the metadata of a node without a majority. Clients try another node.
const IsolatedHeader = "X-Cartwheel-Isolated"

// RoutedHeader marks a request for which a ring-aware client has chosen the node, and the response that refuses such a request.
const RoutedHeader = "X-Cartwheel-Routed"

// Misrouted returns the error for a request with RoutedHeader whose result would depend on this node's zone.
func (c *Context) Misrouted() *Error {
	c.Header()[RoutedHeader] = []string{"refused"}
	return NotReadyBecause("the client's routing table is outdated, because quorums now depend on the zone; " +
		"send the request to the client's own endpoints\n")
}

// OutcomeNotApplied is the value of OutcomeHeader for a linearizable write that has had no effect.
const OutcomeNotApplied = "not-applied"

// serveRoute runs the route's handler if the node knows enough for the route's source. It replaces an error that claims
// that something does not exist with a 503, unless the node can confirm the claim.
func (c *Context) serveRoute(route *Route, r *http.Request) *Error {
	rt := c.router
	if route.Source != FromNode && !rt.cfg.HasJoined() {
		c.markNotApplied(route.Op, r)
		return NotReady()
	}
	if kind, isControlled := kindOf(route); isControlled {
		admitted, e := c.AwaitTurn(kind, r)
		if e != nil {
			return e
		}
		r = admitted
	}
	if rt.cfg.CheckRemoved != nil && (!route.Op.Operational || route.MembersOnly) {
		if err := rt.cfg.CheckRemoved(); err != nil {
			c.markNotApplied(route.Op, r)
			return NotReadyBecause(err.Error() + "; send requests to that cluster\n")
		}
	}
	if route.UsesTime {
		if e := c.ConfirmTime(); e != nil {
			return e
		}
	}
	if route.Source == FromMembers {
		if e := c.learnConsistentType(route.Op, r); e != nil {
			return e
		}
	}
	if route.Source == FromMetadata {
		if err := rt.cfg.CheckMajority(r.Context()); err != nil {
			c.MarkIsolated("This node " + err.Error() + ", so its response may be outdated.")
		}
	}
	return rt.Confirm(r, c.runHandler(route, r))
}

// ConfirmTime returns an error unless the node knows the cluster's time, without which it can neither tell
// which values have expired, nor order changes.
func (c *Context) ConfirmTime() *Error {
	if err := c.router.cfg.Clock.Confirm(); err != nil {
		return NotReadyBecause(err.Error() + "\n")
	}
	return nil
}

// learnConsistentType keeps a node that has missed the creation of the built-in consistent type from reporting its keys as missing.
func (c *Context) learnConsistentType(op *Op, r *http.Request) *Error {
	learn := c.router.cfg.LearnConsistentType
	typ, _ := DecodeSegment(c.PathVar("type")) // The handler rejects a malformed path.
	if typ != ring.BuiltInConsistentType || learn == nil {
		return nil
	}
	err := learn(r.Context())
	if err == nil {
		return nil
	}
	if op.Writes {
		c.Header()[OutcomeHeader] = []string{OutcomeNotApplied}
	}
	return NotReadyBecause("it cannot tell whether the other members have the bucket type consistent (" +
		err.Error() + "); try another node\n")
}

// MarkIsolated adds IsolatedHeader and a warning to the response.
func (c *Context) MarkIsolated(warning string) {
	c.Header()[IsolatedHeader] = []string{"true"}
	c.Warn(warning)
}

// markNotApplied marks a refused write as not applied if the request shows that its key is linearizable.
func (c *Context) markNotApplied(op *Op, r *http.Request) {
	if op.Writes && (c.vars["type"] == "consistent" || r.URL.Query().Get("consistency") == "linearizable") {
		c.Header()[OutcomeHeader] = []string{OutcomeNotApplied}
	}
}

// Confirm returns e, unless e reports something as missing (see [Error.IsMissing]) that other members may have. It then
// returns a 503. The router confirms every error that a handler returns.
func (rt *Router) Confirm(r *http.Request, e *Error) *Error {
	if e == nil || e.IsMissing == nil {
		return e
	}
	if isolated := rt.RequireMajority(r); isolated != nil {
		return isolated
	}
	if !e.IsMissing() { // The contact with the other members has made this node catch up.
		return NotReadyBecause("it has only just received the properties of this bucket; try again\n")
	}
	return e
}

// RequireMajority returns a 503 error unless the node reaches a majority of the members. A handler calls it before it
// concludes from the local metadata that something does not exist.
func (rt *Router) RequireMajority(r *http.Request) *Error {
	if err := rt.cfg.CheckMajority(r.Context()); err != nil {
		return NotReadyBecause("it " + err.Error() + ", so it cannot tell whether the other members have the bucket type " +
			"or the property that this request needs; check the names in the request, or try another node\n")
	}
	return nil
}

// RequireMajorityForChange is like RequireMajority for a handler that is about to change bucket properties.
func (rt *Router) RequireMajorityForChange(r *http.Request) *Error {
	if err := rt.cfg.CheckMajority(r.Context()); err != nil {
		return NotReadyBecause("it " + err.Error() + ", so it has not changed the properties; try another node\n")
	}
	return nil
}
