package httpapi

import (
	"net/http"
	"strconv"
	"strings"
	"time"

	"cartwheel/internal/data/props"
	"cartwheel/quorum"
	"cartwheel/ring"
	"cartwheel/vclock"
)

// objectRoutes are the objects. Their old paths are in oldRoutes.
func (a *API) objectRoutes(r *routes) {
	const path = "/buckets/{bucket}/keys/{key}"
	r.addTyped(http.MethodGet, path, opGet, readBucket, a.getObject)
	r.addTyped(http.MethodPut, path, opPut, writeBucket, a.putObject)
	r.addTyped(http.MethodPost, path, opPut, writeBucket, a.putObject)
	r.addTyped(http.MethodDelete, path, opDelete, writeBucket, a.deleteObject)
	r.addTyped(http.MethodPost, "/buckets/{bucket}/keys", opPut, writeBucket, a.putObject) // the node chooses the key
}

// object is what every request for an object has in common.
type object struct {
	key    ring.Key
	params params
	chosen bool          // the node has chosen the key
	name   string        // the Idempotency-Key of a write; "" without one
	bind   binding       // of contexts
	how    props.Resolve // how its siblings are shown
	ttl    time.Duration // of its bucket
}

// binding ties contexts to a cluster and a key.
type binding struct {
	to uint64 // the hash of cluster and key
	// plain reports whether a member runs version 0.1.0, which accepts only the original form of contexts. It is called when
	// the response is written, because a node that has just started learns the versions while the request waits.
	plain func() bool
}

// encode returns the context of a clock.
func (b binding) encode(c vclock.Clock) string {
	if b.plain != nil && b.plain() {
		return vclock.PlainContext(vclock.EncodeContext(c.Unmarked(), b.to))
	}
	return vclock.EncodeContext(c, b.to)
}

// pathKey reads type, bucket and key ("" where the path has none) from the path.
func pathKey(x *exchange) (ring.Key, *failure) {
	k := ring.Key{Type: ring.DefaultType}
	for _, part := range [...]struct {
		name string
		to   *string
	}{{"type", &k.Type}, {"bucket", &k.Bucket}, {"key", &k.Key}} {
		escaped, ok := x.match.Vars[part.name]
		if !ok {
			continue
		}
		s, err := decodeSegment(escaped)
		if err != nil {
			return k, bad(badPath, err.Error())
		}
		*part.to = s
	}
	return k, checkLength(k)
}

// checkLength refuses names that are too long.
func checkLength(k ring.Key) *failure {
	if len(k.Type)+len(k.Bucket)+len(k.Key) <= maxNameBytes {
		return nil
	}
	return refusal(http.StatusRequestURITooLong, nameTooLong,
		"the bucket type, bucket and key together are longer than the limit of "+strconv.Itoa(maxNameBytes)+" bytes\n")
}

// checkType refuses bucket types that do not exist.
func (a *API) checkType(k ring.Key) *failure {
	if k.Type == ring.DefaultType || a.cfg.Properties.Set().HasType(k.Type) {
		return nil
	}
	return refusal(http.StatusNotFound, unknownType, "Unknown bucket type: "+k.Type)
}

// object reads the path and the query of an object request.
func (a *API) object(x *exchange, r *http.Request) (object, *failure) {
	key, f := pathKey(x)
	if f != nil {
		return object{}, f
	}
	params, problems := x.query.parse(r.URL.RawQuery)
	if problems != nil {
		return object{}, bad(badParameter, strings.Join(problems, "\n"))
	}
	x.notes = params.consistency.note()
	return object{key: key, params: params}, nil
}

// bindContexts ties the contexts of an object to this cluster. It fails without a ring, so call it after the checks that
// need none.
func (a *API) bindContexts(o *object) *failure {
	present := a.cfg.Node.Ring()
	if present == nil {
		return notReady()
	}
	o.bind = binding{to: ring.Hash(present.Realm(), o.key.Name()), plain: a.cfg.PlainContexts}
	return nil
}

// options folds the bucket's properties into the request.
func (a *API) options(o *object) quorum.Options {
	p := a.cfg.Properties.Set().Bucket(o.key.Type, o.key.Bucket)
	o.how, o.ttl = o.params.resolve.or(p.Resolve), p.TTL
	return fold(&o.params, p, a.cfg.Timeout, a.cfg.MaxTimeout)
}

func (a *API) deleteOptions(o *object) quorum.Options {
	p := a.cfg.Properties.Set().Bucket(o.key.Type, o.key.Bucket)
	o.how = o.params.resolve.or(p.Resolve)
	return foldDelete(&o.params, p, a.cfg.Timeout, a.cfg.MaxTimeout)
}
