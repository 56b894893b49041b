package objects

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"time"

	"cartwheel/internal/base/timeutil"
	"cartwheel/internal/data/props"
	"cartwheel/internal/server/web"
	"cartwheel/ring"
)

// This file decides whether a request concerns a consistent bucket type, and creates the built-in consistent type.

// typeKind says how the keys of a bucket type are served.
type typeKind uint8

const (
	ordinaryType   typeKind = iota // by the Coordinator, if the type exists
	consistentType                 // by Config.Linearizable
	// uncreatedType is the built-in consistent type before its creation. None of its keys has a value, because no node
	// serves a consistent type until all members have learned its name.
	uncreatedType
	reservedType // a consistent type that is being created, and that other nodes may already serve
)

// A request waits up to creationWait for a type that is being created, so that the clients of a new cluster need no retry.
const (
	creationWait = time.Second
	creationPoll = 5 * time.Millisecond
)

// kindOfType returns the current kind of the key's bucket type.
func (g *Group) kindOfType(k ring.Key) typeKind {
	if k.Type == ring.DefaultType {
		return ordinaryType
	}
	switch set := g.cfg.Properties.Set(); {
	case set.HasType(k.Type):
		if set.Bucket(k.Type, k.Bucket).Consistent {
			return consistentType
		}
	case set.IsBeingCreated(k.Type):
		return reservedType
	case k.Type == props.BuiltInConsistentType && g.cfg.Linearizable != nil:
		return uncreatedType
	}
	return ordinaryType
}

// classifyType sets o.kind to any kind except reservedType, and enforces the guard consistency=linearizable.
func (g *Group) classifyType(c *web.Context, r *http.Request, o *objectRequest) *web.Error {
	if g.kindOfType(o.key) == uncreatedType { // A node that was removed does not learn of new types.
		if e := g.router.RequireMajority(r); e != nil {
			return markNotApplied(c, r, e)
		}
	}
	if o.kind = g.kindOfType(o.key); o.kind == reservedType {
		o.kind = g.awaitCreation(r.Context(), o.key, min(creationWait, o.params.timeout.Or(creationWait)))
	}
	switch {
	case o.kind == ordinaryType && o.params.consistency != consistencyLinearizable:
		return nil
	case o.kind == ordinaryType:
		return notLinearizableError(g.cfg.Properties.Set, o.key.Type)
	case o.kind == reservedType:
		return markNotApplied(c, r, typeBeingCreatedError(o.key.Type))
	case g.cfg.Linearizable == nil:
		return web.NewError(http.StatusNotImplemented, web.Unavailable, "this server does not support consistent bucket types\n")
	}
	c.ReceiptNotes = consistencyLinearizable.receiptNote()
	warnUnusedByConsistentType(c, &o.params)
	return nil
}

// awaitCreation waits until the key's type is no longer reserved, and returns its kind. It returns reservedType after
// the timeout, or if ctx is done.
func (g *Group) awaitCreation(ctx context.Context, k ring.Key, timeout time.Duration) typeKind {
	for deadline := time.Now().Add(timeout); time.Now().Before(deadline) && timeutil.Sleep(ctx, creationPoll) == nil; {
		if kind := g.kindOfType(k); kind != reservedType {
			return kind
		}
	}
	return reservedType
}

// checkType returns an error if the request's bucket type does not exist and is not the built-in consistent type.
func (g *Group) checkType(o *objectRequest) *web.Error {
	if o.kind != ordinaryType {
		return nil
	}
	return g.router.CheckType(o.key)
}

// CheckLinearizableGuard enforces the guard consistency=linearizable in the raw query of a route that does not serve
// objects. It returns a 400 error unless the bucket type is consistent, or is going to be.
func CheckLinearizableGuard(properties func() *props.Set, bucketType, query string) *web.Error {
	var value [1]web.Optional[string]
	web.QueryValues(query, []string{"consistency"}, value[:]) // The route itself rejects a malformed query.
	switch set := properties(); {
	case value[0].Value != consistencyNames[consistencyLinearizable]:
	case set.Bucket(bucketType, "").Consistent:
	case bucketType == props.BuiltInConsistentType && !set.HasType(bucketType):
	default:
		return notLinearizableError(properties, bucketType)
	}
	return nil
}

func notLinearizableError(properties func() *props.Set, bucketType string) *web.Error {
	e := web.BadRequest(web.BadParameter, fmt.Sprintf("consistency=linearizable requires a consistent bucket type, but the type %q "+
		"is not consistent or does not exist; use the built-in type at /types/consistent, or create a new type with the property "+
		"consistent=true", bucketType))
	if bucketType != ring.DefaultType && !properties().HasType(bucketType) {
		e.IsMissing = func() bool { return !properties().HasType(bucketType) }
	}
	return e
}

func typeBeingCreatedError(bucketType string) *web.Error {
	return web.TryLater(web.Unavailable, "the consistent bucket type "+bucketType+" is being created, so the request had no effect; "+
		"try again, and check that all members are up if the error persists\n")
}

// markNotApplied returns e. If e is a 503 for a write, it tells the client that the write has not been applied.
func markNotApplied(c *web.Context, r *http.Request, e *web.Error) *web.Error {
	if e.Status == http.StatusServiceUnavailable && r.Method != http.MethodGet && r.Method != http.MethodHead {
		c.Header()[web.OutcomeHeader] = []string{outcomeNotApplied}
	}
	return e
}

// createConsistentType creates the built-in consistent type for the valid write o, if the caller may create bucket types.
// It then updates o.kind. The caller must read the bucket's properties again, because another client may have created the type.
func (g *Group) createConsistentType(c *web.Context, r *http.Request, o *objectRequest) *web.Error {
	if e := c.Authorize(web.AdminCluster, r); e != nil {
		e.Text = fmt.Sprintf("Permission denied: the built-in bucket type %s does not exist yet, and creating it requires the admin role "+
			"for all buckets. Ask an administrator to create it once, with PUT /types/%[1]s/props and the body "+
			`{"props":{"consistent":true}}`+"\n", o.key.Type)
		return e
	}
	c.AuditAsAdmin()
	if e := g.cfg.CreateBuiltInType(r.Context(), o.key.Type); e != nil {
		return markNotApplied(c, r, e)
	}
	switch o.kind = g.kindOfType(o.key); o.kind {
	case consistentType:
		return nil
	case ordinaryType:
		return web.BadRequest(web.UnknownType, "another client has just created the bucket type "+o.key.Type+" as an ordinary type, "+
			"so nothing was written; create a type with another name and the property consistent=true")
	}
	return markNotApplied(c, r, typeBeingCreatedError(o.key.Type))
}

// warnUnusedByConsistentType adds a warning header that names the parameters which a consistent type ignores.
func warnUnusedByConsistentType(c *web.Context, p *params) {
	var names string
	for _, param := range [...]struct {
		name  string
		isSet bool
	}{
		{"consistency", cmp.Or(p.consistency, consistencyLinearizable) != consistencyLinearizable},
		{"r", p.r.Set}, {"pr", p.pr.Set}, {"w", p.w.Set}, {"dw", p.dw.Set}, {"pw", p.pw.Set}, {"rw", p.rw.Set},
		{"node_confirms", p.nodeConfirms.Set}, {"sloppy_quorum", p.sloppy.Set}, {"basic_quorum", p.basicQuorum.Set},
		{"notfound_ok", p.notFoundOK.Set}, {"read_repair", p.repairBefore.Set}, {"resolve", p.resolve.Set},
	} {
		if param.isSet {
			names += `, "` + param.name + `"`
		}
	}
	if names != "" {
		c.Warn("Every request in a consistent bucket type is linearizable, so these parameters have no effect: " + names[len(", "):] + ".")
	}
}
