package objects

import (
	"cmp"
	"fmt"
	"net/http"
	"time"

	"cartwheel/internal/base/timeutil"
	"cartwheel/internal/data/keyops"
	"cartwheel/internal/data/props"
	"cartwheel/internal/model/crdt"
	"cartwheel/internal/server/web"
	"cartwheel/quorum"
	"cartwheel/ring"
)

// A request waits up to creationWait for a type that is being created, so that the clients of a new cluster need no retry.
const (
	creationWait = time.Second
	creationPoll = 5 * time.Millisecond

	// creationRoundTrips covers the agreement on the next ring and its distribution, with one retry.
	creationRoundTrips = 12
)

// classifyType sets q.Kind to any kind except ReservedType, and enforces the guard consistency=linearizable.
func (q *Request) classifyType() *web.Error {
	if q.Config.KindOfType(q.Key) == keyops.UncreatedType { // A node that was removed does not learn of new types.
		if e := q.group.router.RequireMajority(q.r); e != nil {
			return q.markNotApplied(e)
		}
	}
	q.Kind = q.Config.KindOfType(q.Key)
	if q.Kind == keyops.ReservedType {
		q.awaitCreation()
	}
	switch {
	case q.Kind == keyops.OrdinaryType && q.params.consistency != consistencyLinearizable:
		return nil
	case q.Kind == keyops.OrdinaryType:
		return notLinearizableError(q.Config.Properties.Set, q.Key.Type)
	case q.params.hasZonedLevel():
		return zonesInConsistentTypeError()
	case q.Kind == keyops.ReservedType:
		return q.markNotApplied(typeBeingCreatedError(q.Key.Type))
	case q.Config.Linearizable == nil:
		return web.NewError(http.StatusNotImplemented, web.Unavailable, "this server does not support consistent bucket types\n")
	}
	q.Notes = consistencyLinearizable.receiptNote()
	return q.c.Ignore(web.BadParameter, unusedByConsistentType(&q.params))
}

// awaitCreation updates q.Kind until the type is no longer reserved, the wait has timed out, or the client has disconnected.
func (q *Request) awaitCreation() {
	wait := creationWait + q.Config.TimeFor(creationRoundTrips)
	deadline := time.Now().Add(min(wait, q.params.timeout.Or(wait)))
	for q.Kind == keyops.ReservedType && time.Now().Before(deadline) && timeutil.Sleep(q.r.Context(), creationPoll) == nil {
		q.Kind = q.Config.KindOfType(q.Key)
	}
}

// OpenBucket applies the bucket's current properties to the request. It also returns an error if the bucket type does not
// exist and is not the built-in consistent type.
func (q *Request) OpenBucket() (e *web.Error) {
	if q.Kind == keyops.OrdinaryType {
		e = q.group.router.CheckType(q.Key)
	}
	q.LoadBucket()
	q.applyParams()
	return e
}

// openTypedBucket is like OpenBucket for a data type or a counter, and accepts a built-in type that has not been created.
func (q *Request) openTypedBucket() *web.Error {
	if e := q.OpenBucket(); e != nil && q.Bucket.DataType == crdt.None {
		return e
	}
	_, err := q.DataType()
	return q.explain(err)
}

// CheckType is for the routes that do not serve single objects. It returns an error if the key's bucket type does not exist,
// or if the request has consistency=linearizable and the type is not consistent.
func (g *Group) CheckType(r *http.Request, key ring.Key) *web.Error {
	return cmp.Or(CheckLinearizableGuard(g.cfg.Keys.Properties.Set, key.Type, r.URL.RawQuery), g.router.CheckType(key))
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
	e := web.Errorf(http.StatusBadRequest, web.BadParameter, "consistency=linearizable requires a consistent bucket type, but the type %.255q "+
		"is not consistent or does not exist; use the built-in type at %s, or create a new type with the property "+
		"consistent=true\n", bucketType, web.Path("/types/consistent"))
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
func (q *Request) markNotApplied(e *web.Error) *web.Error {
	if e.Status == http.StatusServiceUnavailable && q.Action.IsWrite() {
		q.c.Header()[web.OutcomeHeader] = []string{keyops.OutcomeNotApplied}
	}
	return e
}

// CreateType creates the request's built-in bucket type, if the caller may do so. It then applies the
// bucket's properties again, because another client may have created the type at the same time.
func (q *Request) CreateType() *web.Error {
	if q.Kind == keyops.UncreatedType {
		return q.createConsistentType()
	}
	if err := checkQuorums(q.Options, q.Bucket.Replicas()); err != nil {
		return web.ExplainError(err)
	}
	want := q.Bucket.DataType
	if e := q.createIfAllowed(fmt.Sprintf(`"datatype":%q`, want)); e != nil {
		return e
	}
	switch got, err := q.DataType(); {
	case err != nil:
		return q.explain(err)
	case q.IsTypeMissing():
		return web.TryLater(web.Unavailable, "the bucket type "+q.Key.Type+" has been created, but has not reached this node yet; try again later\n")
	case got != want:
		return web.NewError(http.StatusConflict, web.WrongDataType, fmt.Sprintf("another client has just created the bucket type %s "+
			"with the data type %s, so it does not accept operations on a %s\n", q.Key.Type, got, want))
	}
	return nil
}

func (q *Request) createConsistentType() *web.Error {
	if e := q.createIfAllowed(`"consistent":true`); e != nil {
		return q.markNotApplied(e)
	}
	switch q.Kind {
	case keyops.ConsistentType:
		return nil
	case keyops.OrdinaryType:
		return web.BadRequest(web.UnknownType, "another client has just created the bucket type "+q.Key.Type+" as an ordinary type, "+
			"so nothing was written; create a type with another name and the property consistent=true")
	}
	return q.markNotApplied(typeBeingCreatedError(q.Key.Type))
}

// createIfAllowed has the steps that all built-in types share. property is the JSON member that defines the type.
func (q *Request) createIfAllowed(property string) *web.Error {
	if e := q.authorizeCreation(property); e != nil {
		return e
	}
	if e := q.group.cfg.CreateBuiltInType(q.r.Context(), q.Key.Type); e != nil {
		return e
	}
	q.Kind = q.Config.KindOfType(q.Key)
	q.LoadBucket()
	q.applyParams()
	return nil
}

// authorizeCreation requires the admin role unless the type is automatic, or another request has just created it.
func (q *Request) authorizeCreation(property string) *web.Error {
	if set := q.Config.Properties.Set(); set.IsAutomatic(q.Key.Type) || set.HasType(q.Key.Type) {
		return nil
	}
	if e := q.c.Authorize(web.AdminCluster, q.r); e != nil {
		return e.Textf("Permission denied: the built-in bucket type %s does not exist yet, and creating it requires the admin role "+
			"for all buckets. Ask an administrator to create it once, with PUT %s/%[1]s/props and the body "+
			`{"props":{%[3]s}}`+"\n", q.Key.Type, web.Path("/types"), property)
	}
	q.c.AuditAsAdmin()
	return nil
}

// unusedByConsistentType returns a sentence that names the parameters which a consistent type ignores, or "".
func unusedByConsistentType(p *params) string {
	var names string
	for _, param := range [...]struct {
		name  string
		isSet bool
	}{
		{"consistency", cmp.Or(p.consistency, consistencyLinearizable) != consistencyLinearizable},
		{"r", p.r.Set}, {"pr", p.pr.Or(quorum.LevelQuorum) != quorum.LevelQuorum}, {"w", p.w.Set}, {"dw", p.dw.Set}, {"pw", p.pw.Set}, {"rw", p.rw.Set},
		{"node_confirms", p.nodeConfirms.Set}, {"sloppy_quorum", p.sloppy.Set}, {"basic_quorum", p.basicQuorum.Set},
		{"notfound_ok", p.notFoundOK.Set}, {"read_repair", p.repairBefore.Set}, {"resolve", p.resolve.Set},
	} {
		if param.isSet {
			names += `, "` + param.name + `"`
		}
	}
	if names == "" {
		return ""
	}
	return "Every request in a consistent bucket type is linearizable, so these parameters have no effect: " + names[len(", "):] + "."
}
