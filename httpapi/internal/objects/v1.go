package objects

import (
	"cartwheel/internal/data/keyops"
	"cartwheel/internal/data/props"
	"cartwheel/internal/server/web"
)

// ttlParam is the parameter that writes and updates have only below web.V1Prefix.
var ttlParam = []string{"ttl"}

// newOp returns an operation with the rules of the API to which the request belongs.
func (g *Group) newOp(c *web.Context, action keyops.Action) keyops.Op {
	return keyops.Op{Config: &g.cfg.Keys, Action: action, Replace: c.V1, Distinct: c.V1}
}

// parseTTL sets q.Expires from the parameter ttl.
func (q *Request) parseTTL() *web.Error {
	if !q.v1 || !q.params.ttl.Set {
		return nil
	}
	if ttl, ok := props.ParseTTL(q.params.ttl.Value); !ok || ttl == 0 {
		return web.BadRequest(web.BadParameter, "ttl query parameter must be a positive number of seconds, or a duration such as 90s, 1h or 7d, "+
			"of at most 100 years; omit it for a value that does not expire")
	}
	if len(q.header[web.ExpiresHeader]) > 0 {
		return web.BadRequest(web.BadParameter, "ttl cannot be combined with the header "+web.ExpiresHeader+"; send only one of them")
	}
	q.Expires = "+" + q.params.ttl.Value
	return nil
}
