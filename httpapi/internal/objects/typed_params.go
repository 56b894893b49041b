package objects

import (
	"net/http"
	"strconv"
	"strings"

	"cartwheel/internal/server/web"
)

// Riak parses some parameters of counters and data types by other rules than those of objects. This file applies those
// rules on top of parseParams.

// parseTypedRequest parses the path and query of a request to .../datatypes.
func (g *Group) parseTypedRequest(c *web.Context, r *http.Request) (objectRequest, *web.Error) {
	names := [...]string{"timeout", "returnbody", "include_context", "include_sketch"}
	var values [len(names)]web.Optional[string]
	var flags [len(names)]web.Optional[bool]
	if !web.QueryValues(r.URL.RawQuery, names[:], values[:]) {
		return objectRequest{}, web.BadRequest(web.BadParameter, web.MalformedQuery)
	}
	for i := 1; i < len(names); i++ {
		if !values[i].Set {
			continue
		}
		if problem := web.SetBool(&flags[i], names[i], values[i].Value); problem != "" {
			return objectRequest{}, web.BadRequest(web.BadParameter, problem)
		}
	}
	o, e := g.parseRequestWithTimeout(c, r, values[0])
	o.params.omitContext = !flags[2].Or(true)
	return o, e
}

// parseCounterRequest parses the path and query of a request to .../counters. As in Riak, only the exact value "true"
// turns returnvalue on.
func (g *Group) parseCounterRequest(c *web.Context, r *http.Request) (objectRequest, *web.Error) {
	var values [2]web.Optional[string]
	if !web.QueryValues(r.URL.RawQuery, []string{"timeout", "returnvalue"}, values[:]) {
		return objectRequest{}, web.BadRequest(web.BadParameter, web.MalformedQuery)
	}
	o, e := g.parseRequestWithTimeout(c, r, values[0])
	returnValue := values[1]
	if o.params.returnBody = returnValue.Value == "true"; returnValue.Set && !o.params.returnBody && !strings.EqualFold(returnValue.Value, "false") {
		c.Warn(`This value of "returnvalue" is treated as false; did you mean returnvalue=true?`)
	}
	return o, e
}

// parseRequestWithTimeout is like parseObjectRequest, but rejects a negative timeout, and lets 0 select the default.
func (g *Group) parseRequestWithTimeout(c *web.Context, r *http.Request, timeout web.Optional[string]) (objectRequest, *web.Error) {
	if timeout.Set {
		if ms, err := strconv.ParseInt(timeout.Value, 10, 32); err != nil || ms < 0 {
			return objectRequest{}, web.BadRequest(web.BadParameter, "timeout query parameter must be an integer from 0 to 2147483647; "+
				"its unit is milliseconds, and 0 selects the default timeout")
		}
	}
	o, e := g.parseObjectRequest(c, r)
	o.params.timeout.Set = o.params.timeout.Value > 0
	return o, e
}
