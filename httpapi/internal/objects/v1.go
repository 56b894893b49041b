package objects

import (
	"net/http"
	"strings"

	"cartwheel/internal/data/keyops"
	"cartwheel/internal/data/props"
	"cartwheel/internal/server/web"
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
	isNever := q.params.ttl.Value == keyops.NeverExpires
	if ttl, ok := props.ParseTTL(q.params.ttl.Value); !isNever && (!ok || ttl == 0) {
		return web.BadRequest(web.BadParameter, "ttl query parameter must be a positive number of seconds, or a duration such as 90s, 1h or 7d, "+
			"of at most 100 years; use ttl=never for a value that does not expire")
	}
	if len(q.header[web.ExpiresHeader]) > 0 {
		return web.BadRequest(web.BadParameter, "ttl cannot be combined with the header "+web.ExpiresHeader+"; send only one of them")
	}
	q.Expires = "+" + q.params.ttl.Value
	if isNever {
		q.Expires = keyops.NeverExpires
	}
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

// rejectUnsafeHeaders returns an error for a header whose promise a put or delete could not keep.
func (q *Request) rejectUnsafeHeaders() *web.Error {
	h := q.header
	switch {
	case len(h[web.ExpiresHeader]) > 0 && q.Action == keyops.Delete:
		return web.BadRequest(web.BadHeader, "a delete takes effect at once; to delete a value later, write it with an expiry time")
	case !q.v1:
		return nil
	case q.Kind == keyops.OrdinaryType && isConditional(http.MethodPut, h):
		return web.BadRequest(web.BadHeader, "a condition on a write needs a consistent bucket type, such as /v1/types/consistent, "+
			"because two writers could both pass it here; in this bucket, send the X-Cartwheel-Context of a read instead, "+
			"which keeps concurrent writes")
	case q.Kind == keyops.OrdinaryType && len(h[web.VersionHeader]) > 0:
		return web.BadRequest(web.BadHeader, web.VersionHeader+" is a response header and is not a condition, so nothing was changed; "+
			"send the X-Cartwheel-Context of a read, or use If-Match in a consistent bucket type, such as /v1/types/consistent")
	case len(h["If-Modified-Since"]) > 0:
		return web.BadRequest(web.BadHeader, "If-Modified-Since is not a condition for writes; use If-Match in a consistent bucket type")
	case strings.HasPrefix(web.HeaderValue(h, "Content-Type"), "multipart/form-data"):
		return web.BadRequest(web.BadHeader, "a form would be stored with its wrapping; send the file itself as the body, as curl -T FILE does")
	}
	return nil
}

// rejectDeleteBody returns an error if a delete has a body, in which its client may have sent a context or a condition.
func (q *Request) rejectDeleteBody() *web.Error {
	if !q.v1 {
		return nil
	}
	return web.RejectBody(q.c, q.r, "nothing was deleted, because a DELETE takes no body; send a context in the header X-Cartwheel-Context, "+
		"or the version of a linearizable key in If-Match, and POST an operation to remove a part of a data type")
}

// rejectMissingValue returns an error if the body of a put is missing by mistake, as after an unset variable or a failed pipe.
func (q *Request) rejectMissingValue(body []byte) *web.Error {
	if !q.v1 || q.Action != keyops.Put {
		return nil
	}

	declared := q.ContentType
	if q.lacksContentType {
		declared = ""
	}
	if !keyops.IsMissingValue(declared, body) {
		return nil
	}
	return web.BadRequest(web.BadBody, "the value is empty or only white space, so nothing was written; to store such a value, give it a content type "+
		`other than JSON or a form, such as text/plain ("content_type" in a batch), and to make a value expire, send that value again with ttl`)
}
