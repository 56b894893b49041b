package objects

import (
	"cartwheel/internal/data/keyops"
	"cartwheel/internal/data/props"
	"cartwheel/internal/server/web"
	"net/http"
	"strings"
)

// ttlParam is the parameter that writes and updates have only below web.V1Prefix.
var ttlParam = []string{"ttl"}

// includeContextParam is the parameter that plain reads have only below web.V1Prefix.
var includeContextParam = []string{"include_context"}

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

// parseIncludeContext validates the parameter include_context of a plain read, which exists only below web.V1Prefix.
func (q *Request) parseIncludeContext() *web.Error {
	if !q.v1 || !q.params.includeContext.Set {
		return nil
	}

	var include web.Optional[bool]
	if problem := web.SetBool(&include, "include_context", q.params.includeContext.Value); problem != "" {
		return web.BadRequest(web.BadParameter, problem)
	}
	q.params.omitContext = !include.Or(true)
	return nil
}

// rejectIgnoredHeaders returns an error for a header that a put or delete would ignore. Below web.V1Prefix, a write whose
// condition is ignored would replace values that the client wants to keep.
func (q *Request) rejectIgnoredHeaders() *web.Error {
	if !q.v1 {
		return nil
	}
	_, isDate := parseDateHeader(q.header, "If-Unmodified-Since")
	switch h := q.header; {
	case len(h["X-Riak-If-Not-Modified"]) > 0 && q.r.Method != http.MethodPut && q.Kind == keyops.OrdinaryType:
		return web.BadRequest(web.BadHeader, "only a PUT can have X-Cartwheel-If-Not-Modified; use If-Match with the ETag of a read")
	case strings.HasPrefix(web.HeaderValue(h, "Content-Type"), "multipart/form-data"):
		return web.BadRequest(web.BadHeader, "a form would be stored with its wrapping; send the file itself as the body, as curl -T FILE does")
	case len(h["If-Unmodified-Since"]) > 0 && !isDate:
		return web.BadRequest(web.BadHeader, "If-Unmodified-Since must be a date in the form of the header Last-Modified")
	case len(h[web.ExpiresHeader]) > 0 && q.Action == keyops.Delete:
		return web.BadRequest(web.BadHeader, "a delete takes effect at once; to delete a value later, write it with ?ttl=60")
	}
	return nil
}
