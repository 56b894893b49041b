package objects

import (
	"bytes"
	"net/http"
	"slices"
	"strconv"

	"cartwheel/internal/data/crdt"
	"cartwheel/internal/server/web"
	"cartwheel/quorum"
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
	rt.Add(web.Route{Method: http.MethodGet, Path: path, Handler: g.getCounter,
		Op: web.OpGet, Permission: web.ReadBucket, Query: counterReadRules})
	rt.Add(web.Route{Method: http.MethodPost, Path: path, Handler: g.postCounter,
		Op: web.OpUpdate, Permission: web.WriteBucket, Query: counterUpdateRules})
}

// getCounter serves GET and HEAD of a counter. The body is the bare number, without a line break.
func (g *Group) getCounter(c *web.Context, r *http.Request) *web.Error {
	o, e := g.parseCounterRequest(c, r)
	if e != nil {
		return e
	}
	if e := g.bindRequest(c, r, &o); e != nil {
		return e
	}
	value, got, e := g.readTyped(c, r, &o, crdt.Counter)
	if e != nil {
		return e
	}
	if !value.Exists() {
		c.SetReceipt(got.Receipt)
		c.Text(http.StatusNotFound, "not found\n")
		return nil
	}
	return sendTypedValue(c, http.StatusOK, "text/plain", value.AppendJSON(nil), value, got.Receipt)
}

// postCounter adds the integer in the body to a counter. It ignores the content type, so that "curl -d 1" works.
func (g *Group) postCounter(c *web.Context, r *http.Request) *web.Error {
	o, e := g.parseCounterRequest(c, r)
	if e != nil {
		return e
	}
	options := g.quorumOptions(&o)
	if e := checkCounterBucket(options); e != nil {
		return e
	}
	body, e := g.readUpdateRequest(c, r, &o)
	if e != nil {
		return e
	}
	update, e := parseIncrement(body, r.Header)
	if e != nil {
		return e
	}
	put, e := newUpdateRequest(&o, update, r.Header, options)
	if e != nil {
		return e
	}
	value, done, e := g.applyUpdate(c, r, &o, &put)
	if e != nil {
		return e
	}
	if value.Type == crdt.None {
		sendWithoutValue(c, http.StatusNoContent, done.Receipt)
		return nil
	}
	return sendTypedValue(c, http.StatusOK, "text/plain", value.AppendJSON(nil), value, done.Receipt)
}

// checkCounterBucket rejects an increment in a last-write-wins bucket, which would discard concurrent increments. The
// first line of the message is Riak's text.
func checkCounterBucket(options quorum.Options) *web.Error {
	if !options.Lossy {
		return nil
	}
	return web.NewError(http.StatusConflict, web.WrongDataType, "Counters require bucket property 'allow_mult=true'\n"+
		"Set allow_mult=true and last_write_wins=false on this bucket, or use /types/counters/buckets/BUCKET/datatypes/KEY.\n")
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
