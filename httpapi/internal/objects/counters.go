package objects

import (
	"bytes"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"cartwheel/internal/data/keyops"
	"cartwheel/internal/model/crdt"
	"cartwheel/internal/server/web"
)

// This file serves the counters of Riak 1.4, which are stored next to plain objects in the buckets of the default type.

var (
	counterReadRules = &web.QueryRules{Request: "a read of a counter", Counterparts: readRules.Counterparts,
		Names: slices.Concat(readParams, quorumParams)}
	counterUpdateRules = &web.QueryRules{Request: "an update at /counters", Counterparts: map[string]string{"returnbody": "returnvalue"},
		Names: slices.Concat(QuorumParams, []string{"returnvalue"})}
)

func (g *Group) addCounterRoutes(rt *web.Router) {
	const path = "/buckets/{bucket}/counters/{key}"
	rt.Add(web.Route{Method: http.MethodGet, Path: path, Handler: g.handler(keyops.GetTyped, getCounter),
		Op: web.OpGet, Permission: web.ReadBucket, Query: counterReadRules})
	rt.Add(web.Route{Method: http.MethodPost, Path: path, Handler: g.handler(keyops.Update, postCounter),
		Op: web.OpUpdate, Permission: web.WriteBucket, Query: counterUpdateRules, V1Params: ttlParam})
}

// getCounter serves GET and HEAD of a counter. The body is the bare number, without a line break.
func getCounter(q *Request) *web.Error {
	if e := q.parseCounterTarget(); e != nil {
		return e
	}
	if e := q.bindKey(); e != nil {
		return e
	}
	if e := q.runSingle(); e != nil {
		return e
	}
	if !q.Result.Typed.Exists() {
		sendNotFound(q.c, &q.Result.View)
		return nil
	}
	return q.sendTypedValue("text/plain", q.Result.Typed.AppendJSON(nil))
}

// postCounter adds the integer in the body to a counter. It ignores the content type, so that "curl -d 1" works.
func postCounter(q *Request) *web.Error {
	if e := q.parseCounterTarget(); e != nil {
		return e
	}
	q.isIncrement = true
	if e := q.runUpdate(); e != nil {
		return e
	}
	if !q.Result.Exists() {
		q.sendWithoutValue()
		return nil
	}
	return q.sendTypedValue("text/plain", q.Result.Typed.AppendJSON(nil))
}

// parseCounterTarget parses the path and query of a request to .../counters, and opens the bucket. As in Riak, only the
// exact value "true" turns returnvalue on.
func (q *Request) parseCounterTarget() *web.Error {
	var values [2]web.Optional[string]
	if !web.QueryValues(q.r.URL.RawQuery, []string{"timeout", "returnvalue"}, values[:]) {
		return web.BadRequest(web.BadParameter, web.MalformedQuery)
	}
	e := q.parseTargetWithTimeout(values[0])
	returnValue := values[1]
	q.ReturnBody = returnValue.Value == "true"
	if returnValue.Set && !q.ReturnBody && !strings.EqualFold(returnValue.Value, "false") {
		q.c.Warn(`This value of "returnvalue" is treated as false; did you mean returnvalue=true?`)
	}
	if e != nil {
		return e
	}
	return q.openTypedBucket()
}

// parseIncrement parses the body of an increment, which is an integer with an optional sign and final line break.
func parseIncrement(body []byte, h http.Header) (*crdt.Update, *web.Error) {
	amount, err := strconv.ParseInt(string(bytes.TrimSuffix(bytes.TrimSuffix(body, []byte("\n")), []byte("\r"))), 10, 64)
	if err != nil {
		return nil, web.BadRequest(web.BadOperation, "the body must be the amount to add, as a signed 64-bit integer such as 1 or -5")
	}
	if web.HeaderValue(h, "X-Riak-Vclock") != "" {
		return nil, contextNotAllowedError(crdt.Counter)
	}
	return &crdt.Update{Operation: crdt.Increment(amount)}, nil
}
