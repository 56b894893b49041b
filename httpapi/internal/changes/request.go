package changes

import (
	"net/http"
	"slices"

	"cartwheel/httpapi/internal/buckets"
	"cartwheel/httpapi/internal/objects"
	"cartwheel/internal/data/feed"
	"cartwheel/internal/data/props"
	"cartwheel/internal/server/web"
	"cartwheel/ring"
)

// request is a validated request for a feed.
type request struct {
	feed.Options
	format  *format
	values  bool // events include the values
	follow  bool // continue after the watcher has caught up
	escaped bool // percent-encode the keys
	resolve web.Optional[props.Resolve]
}

// These constants index paramNames.
const (
	paramSince = iota
	paramPrefix
	paramValues
	paramFollow
	paramEncoding
	paramScope
	paramResolve
	paramCount
)

var paramNames = [paramCount]string{"since", "prefix", "values", "follow", "encoding", "scope", "resolve"}

// parseRequest validates the path, the parameters and the headers of a request. Package feed validates the cursor.
func (g *Group) parseRequest(c *web.Context, r *http.Request) (*request, *web.Error) {
	bucket, e := web.PathKey(c)
	if e != nil {
		return nil, e
	}
	q := &request{Options: feed.Options{Type: bucket.Type, Bucket: bucket.Bucket}, format: negotiateFormat(web.HeaderValue(r.Header, "Accept"))}
	if problems := q.parseParams(r.URL.RawQuery); len(problems) > 0 {
		return nil, web.BadRequest(web.BadParameter, web.JoinProblems(problems))
	}
	// An EventSource reconnects with its original URL, whose since is out of date by then.
	if id := web.HeaderValue(r.Header, "Last-Event-Id"); id != "" {
		q.Since = id
	}
	if e := web.CheckKeyLength(ring.Key{Type: q.Type, Bucket: q.Bucket, Key: q.Prefix}); e != nil {
		return nil, e
	}
	return q, g.router.CheckType(bucket)
}

// parseParams parses the raw query, and returns one message for each invalid parameter.
func (q *request) parseParams(raw string) (problems []string) {
	var params [paramCount]web.Optional[string]
	if !web.QueryValues(raw, paramNames[:], params[:]) {
		return []string{web.MalformedQuery}
	}
	parseSwitch := func(param int, otherwise bool) bool {
		var value web.Optional[bool]
		if params[param].Set {
			problems = append(problems, web.SetBool(&value, paramNames[param], params[param].Value))
		}
		return value.Or(otherwise)
	}
	q.Since, q.Prefix, q.escaped = params[paramSince].Value, params[paramPrefix].Value, params[paramEncoding].Set
	q.values, q.follow = parseSwitch(paramValues, false), parseSwitch(paramFollow, true)
	problems = append(problems, buckets.SetScope(&q.Scope, params[paramScope]))
	if params[paramResolve].Set {
		problems = append(problems, objects.SetResolve(&q.resolve, paramNames[paramResolve], params[paramResolve].Value))
	}
	// A script that has lost its cursor must not silently skip the changes since then.
	if params[paramSince].Set && q.Since == "" {
		problems = append(problems, "since query parameter is empty; use now, all or a cursor")
	}
	if q.escaped && params[paramEncoding].Value != "url" {
		problems = append(problems, "encoding query parameter must be 'url'")
	}
	return slices.DeleteFunc(problems, func(problem string) bool { return problem == "" })
}

// encodingVariant returns the number under which an event caches its encoding for requests like q. Both formats frame the
// same JSON object, so they share the encodings.
func (q *request) encodingVariant(v1 bool) (variant int) {
	if v1 {
		variant |= 4
	}
	if q.values {
		variant |= 1
	}
	if q.escaped {
		variant |= 2
	}
	return variant
}

// rendererQuery returns the parameters that decide how a Renderer shows the events.
func (q *request) rendererQuery() string {
	if !q.resolve.Set {
		return ""
	}
	return "resolve=" + q.resolve.Value.String()
}

// path returns the path of the feed.
func (q *request) path() string {
	path := "/buckets/" + web.EncodeSegment(q.Bucket) + "/changes"
	if q.Type != ring.DefaultType {
		return "/types/" + web.EncodeSegment(q.Type) + path
	}
	return path
}
