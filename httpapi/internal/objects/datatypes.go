package objects

import (
	"net/http"
	"slices"
	"strings"
	"time"

	"cartwheel/internal/data/crdt"
	"cartwheel/internal/server/web"
	"cartwheel/quorum"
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
	rt.Add(web.Route{Method: http.MethodGet, Path: values + "/{key}", Handler: g.getTyped,
		Op: web.OpGet, Permission: web.ReadBucket, Query: typedReadRules})
	// For a POST without a key, the node generates the key.
	for _, path := range []string{values + "/{key}", values} {
		rt.Add(web.Route{Method: http.MethodPost, Path: path, Handler: g.postTyped,
			Op: web.OpUpdate, Permission: web.WriteBucket, Query: typedUpdateRules})
	}
}

// getTyped serves GET and HEAD of a value of a data type.
func (g *Group) getTyped(c *web.Context, r *http.Request) *web.Error {
	o, e := g.parseTypedRequest(c, r)
	if e != nil {
		return e
	}
	if o.key.Type == ring.DefaultType {
		redirectToCounter(c, r, o.key)
		return nil
	}
	// A built-in type that this node lacks may exist on other members, so only the key's owners can report it as missing.
	t, _, e := g.dataTypeOf(o.key)
	if e != nil {
		return e
	}
	if e := g.bindRequest(c, r, &o); e != nil {
		return e
	}
	value, got, e := g.readTyped(c, r, &o, t)
	if e != nil {
		return e
	}
	if !value.Exists() {
		c.SetReceipt(got.Receipt)
		sendTypedNotFound(c, t)
		return nil
	}
	return sendTypedValue(c, http.StatusOK, "application/json", typedDocument(&o, value, got.Object), value, got.Receipt)
}

// readTyped reads a key and joins its siblings. It fails with 409 if the key has a value that is not of type t.
func (g *Group) readTyped(c *web.Context, r *http.Request, o *objectRequest, t crdt.Type) (crdt.Value, quorum.GetResult, *web.Error) {
	got, err := g.coordinatorFor(o).Get(r.Context(), quorum.GetRequest{Key: o.key, Room: &g.router.ResponseBudget, Options: g.quorumOptions(o)})
	if err != nil {
		return crdt.Value{}, got, c.CoordinatorError(err, got.Receipt, false)
	}
	value, err := crdt.Read(t, got.Object, time.Now())
	if err != nil {
		c.SetReceipt(got.Receipt)
		return value, got, web.NewError(http.StatusConflict, web.WrongDataType, err.Error()+"\n")
	}
	return value, got, nil
}

// postTyped serves an update of a value of a data type. It validates the whole request before it creates a built-in
// bucket type, so that a malformed request creates nothing.
func (g *Group) postTyped(c *web.Context, r *http.Request) *web.Error {
	if e := checkOperationContentType(r.Header); e != nil {
		return e
	}
	o, e := g.parseTypedRequest(c, r)
	if e != nil {
		return e
	}
	if o.key.Type == ring.DefaultType && o.key.Key != "" {
		redirectToCounter(c, r, o.key)
		return nil
	}
	t, typeExists, e := g.dataTypeOf(o.key)
	if e != nil {
		return e
	}
	body, e := g.readUpdateRequest(c, r, &o)
	if e != nil {
		return e
	}
	if n := operationReservation(body); n > 0 && c.ReserveBody(int(n)) != nil {
		return web.OutOfBodyMemory()
	}
	update, e := parseUpdate(t, body, r.Header, o.bind)
	if e != nil {
		return e
	}
	put, e := newUpdateRequest(&o, update, r.Header, g.quorumOptions(&o))
	if e != nil {
		return e
	}
	if !typeExists {
		if e := g.createBuiltInType(c, r, o.key, put.Options); e != nil {
			return e
		}
		// Another client may have created the type at the same time, with other properties.
		if put, e = newUpdateRequest(&o, update, r.Header, g.quorumOptions(&o)); e != nil {
			return e
		}
	}
	value, done, e := g.applyUpdate(c, r, &o, &put)
	if e != nil {
		return e
	}
	status, statusWithoutBody := http.StatusOK, http.StatusNoContent
	if o.keyGenerated {
		status, statusWithoutBody = http.StatusCreated, http.StatusCreated
		c.Header()["Location"] = []string{"/types/" + web.EncodeSegment(o.key.Type) + "/buckets/" + web.EncodeSegment(o.key.Bucket) +
			"/datatypes/" + o.key.Key}
	}
	if value.Type == crdt.None {
		sendWithoutValue(c, statusWithoutBody, done.Receipt)
		return nil
	}
	return sendTypedValue(c, status, "application/json", typedDocument(&o, value, done.Object), value, done.Receipt)
}

// checkOperationContentType rejects a body that is not declared as JSON. The status is 406, as in Riak.
func checkOperationContentType(h http.Header) *web.Error {
	media, _, _ := strings.Cut(web.HeaderValue(h, "Content-Type"), ";")
	if strings.EqualFold(strings.TrimSpace(media), "application/json") {
		return nil
	}
	return web.NewError(http.StatusNotAcceptable, web.BadHeader, "an operation on a data type must have the header "+
		"Content-Type: application/json; with curl, use --json instead of -d, or add -H 'Content-Type: application/json'\n")
}

// redirectToCounter responds to a request for a data type in the default bucket type, which has only the counters of
// Riak 1.4.
func redirectToCounter(c *web.Context, r *http.Request, k ring.Key) {
	path := "/buckets/" + web.EncodeSegment(k.Bucket) + "/counters/" + web.EncodeSegment(k.Key)
	location := path
	if r.URL.RawQuery != "" {
		location += "?" + r.URL.Query().Encode()
	}
	c.Header()["Location"] = []string{location}
	c.Text(http.StatusMovedPermanently, "the default bucket type has no data type, and nothing was read or changed; "+
		"use the counter at "+path+", or a built-in bucket type such as /types/sets\n")
}

// sendTypedNotFound responds with Riak's 404 for a missing value of type t.
func sendTypedNotFound(c *web.Context, t crdt.Type) {
	c.Header()["Content-Type"] = []string{"application/json"}
	c.Send(http.StatusNotFound, []byte(`{"type":"`+t.String()+`","error":"notfound"}`+"\n"))
}
