package objects

import (
	"net/http"
	"slices"
	"strconv"

	"cartwheel/httpapi/internal/render"
	"cartwheel/internal/data/keyops"
	"cartwheel/internal/server/web"
	"cartwheel/ring"
)

// This file serves the routes .../datatypes, which read and update the values of a bucket type with a data type.

var (
	typedReadRules = &web.QueryRules{Request: "a read of a data type", Counterparts: readRules.Counterparts,
		Names: slices.Concat(readParams, quorumParams, []string{"include_context", "include_sketch"})}
	// Updates accept the read parameters, because a retry and a removal without a context read the value first.
	typedUpdateRules = &web.QueryRules{Request: "an update of a data type", Counterparts: map[string]string{"returnvalue": "returnbody"},
		Names: slices.Concat(QuorumParams, []string{"returnbody", "include_context", "include_sketch"})}
)

func (g *Group) addDataTypeRoutes(rt *web.Router) {
	const values = "/types/{type}/buckets/{bucket}/datatypes"
	rt.Add(web.Route{Method: http.MethodGet, Path: values + "/{key}", Handler: g.handler(keyops.GetTyped, getTyped),
		Op: web.OpGet, Permission: web.ReadBucket, Query: typedReadRules})
	// For a POST without a key, the node generates the key.
	for _, path := range []string{values + "/{key}", values} {
		rt.Add(web.Route{Method: http.MethodPost, Path: path, Handler: g.handler(keyops.Update, postTyped),
			Op: web.OpUpdate, Permission: web.WriteBucket, Query: typedUpdateRules, V1Params: ttlParam})
	}
}

// getTyped serves GET and HEAD of a value of a data type.
func getTyped(q *Request) *web.Error {
	if e := q.parseTypedTarget(); e != nil {
		return e
	}
	if e := q.bindKey(); e != nil {
		return e
	}
	if e := q.runSingle(); e != nil {
		return e
	}
	if q.Result.Typed.Exists() {
		return q.sendTypedDocument()
	}
	q.c.SetReceipt(q.Result.Receipt)
	if q.v1 {
		return &web.Error{Status: http.StatusNotFound, Text: "not found"}
	}
	q.c.Header()["Content-Type"] = []string{"application/json"}
	q.c.Send(http.StatusNotFound, []byte(`{"type":"`+q.Bucket.DataType.String()+`","error":"notfound"}`+"\n")) // This is Riak's body.
	return nil
}

// postTyped serves an update of a value of a data type.
func postTyped(q *Request) *web.Error {
	if e := checkOperationContentType(q.header); e != nil && !q.v1 {
		return e
	}
	if e := q.parseTypedTarget(); e != nil {
		return e
	}
	if e := q.runUpdate(); e != nil {
		return e
	}
	if q.KeyGenerated {
		q.c.Header()["Location"] = []string{"/types/" + web.EncodeSegment(q.Key.Type) + "/buckets/" + web.EncodeSegment(q.Key.Bucket) +
			"/datatypes/" + q.Key.Key}
	}
	if !q.Result.Exists() {
		q.sendWithoutValue()
		return nil
	}
	return q.sendTypedDocument()
}

// parseTypedTarget parses the path and query of a request to .../datatypes, and opens the bucket. Riak parses some
// parameters of data types by other rules than those of objects.
func (q *Request) parseTypedTarget() *web.Error {
	names := [...]string{"timeout", "returnbody", "include_context", "include_sketch"}
	var values [len(names)]web.Optional[string]
	var flags [len(names)]web.Optional[bool]
	if !web.QueryValues(q.r.URL.RawQuery, names[:], values[:]) {
		return web.BadRequest(web.BadParameter, web.MalformedQuery)
	}
	for i := 1; i < len(names); i++ {
		if !values[i].Set {
			continue
		}
		if problem := web.SetBool(&flags[i], names[i], values[i].Value); problem != "" {
			return web.BadRequest(web.BadParameter, problem)
		}
	}
	if e := q.parseTargetWithTimeout(values[0]); e != nil {
		return e
	}
	q.params.omitContext = !flags[2].Or(true)
	switch {
	case q.Key.Type != ring.DefaultType:
		return q.openTypedBucket()
	case q.Key.Key == "":
		return q.explain(keyops.NoDataTypeError(q.Key.Type))
	}
	return redirectToCounter(q.c, q.r, q.Key)
}

// parseTargetWithTimeout is like parseTarget, but rejects a negative timeout, and lets 0 select the default.
func (q *Request) parseTargetWithTimeout(timeout web.Optional[string]) *web.Error {
	if timeout.Set {
		if ms, err := strconv.ParseInt(timeout.Value, 10, 32); err != nil || ms < 0 {
			return web.BadRequest(web.BadParameter, "timeout query parameter must be an integer from 0 to 2147483647; "+
				"its unit is milliseconds, and 0 selects the default timeout")
		}
	}
	e := q.parseTarget()
	q.params.timeout.Set = q.params.timeout.Value > 0
	return e
}

// checkOperationContentType rejects a body that is declared as something other than JSON. The status is 406, as in Riak.
func checkOperationContentType(h http.Header) *web.Error {
	if web.MayHaveJSONBody(h) {
		return nil
	}
	return web.NewError(http.StatusNotAcceptable, web.BadHeader, "an operation on a data type must have the header "+
		"Content-Type: application/json\n")
}

// redirectToCounter redirects a request for a data type in the default bucket type, which has only the counters of
// Riak 1.4.
func redirectToCounter(c *web.Context, r *http.Request, k ring.Key) *web.Error {
	path := "/buckets/" + web.EncodeSegment(k.Bucket) + "/counters/" + web.EncodeSegment(k.Key)
	location := path
	if r.URL.RawQuery != "" {
		location += "?" + r.URL.Query().Encode()
	}
	c.Header()["Location"] = []string{location}
	return web.Errorf(http.StatusMovedPermanently, 0, "the default bucket type has no data type, and nothing was read or changed; "+
		"use a built-in bucket type such as %s or %s, or the legacy counter at %s\n", web.Path("/types/counters"), web.Path("/types/sets"), web.Path(path))
}

// sendTypedDocument responds with the result's value as JSON, and with its context if the data type has removals.
func (q *Request) sendTypedDocument() *web.Error {
	var context string
	if q.Result.Typed.Type.HasContext() && !q.params.omitContext {
		context = q.EncodeContext(q.Result.Object.Clock.Unmarked())
	}
	return q.sendTypedValue("application/json", render.TypedDocument(q.Result.Typed, context, q.params.includeSketch))
}

// sendTypedValue responds with body, which shows the value. It returns an error only if the response
// budget is exhausted.
func (q *Request) sendTypedValue(contentType string, body []byte) *web.Error {
	c, value := q.c, q.Result.Typed
	if e := reserveResponse(c, int64(len(body))); e != nil {
		return e
	}
	h := web.NewHeaders(c)
	c.Inert = web.IsInert(contentType)
	h.SetReceipt(q.Result.Receipt)
	h.Set("Content-Type", contentType)
	if value.Expiry != 0 {
		h.Set(web.ExpiresHeader, keyops.FormatExpiry(value.Expiry))
	}
	c.Send(q.createdOr(http.StatusOK), body)
	return nil
}
