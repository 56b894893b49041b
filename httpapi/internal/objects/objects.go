package objects

import (
	"net/http"
	"strings"
	"time"

	"cartwheel/internal/data/props"
	"cartwheel/internal/server/web"
	"cartwheel/quorum"
	"cartwheel/ring"
	"cartwheel/vclock"
)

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

// object reads the path and the query of an object request.
func (g *Group) object(c *web.Context, r *http.Request) (object, *web.Error) {
	key, e := web.PathKey(c)
	if e != nil {
		return object{}, e
	}
	params, problems := queryCacheOf(c).parse(r.URL.RawQuery)
	if problems != nil {
		return object{}, web.BadRequest(web.BadParameter, strings.Join(problems, "\n"))
	}
	c.ReceiptNotes = params.consistency.note()
	return object{key: key, params: params}, nil
}

// bindContexts ties the contexts of an object to this cluster. It fails without a ring, so call it after the checks that
// need none.
func (g *Group) bindContexts(o *object) *web.Error {
	present := g.cfg.Node.Ring()
	if present == nil {
		return web.NotReady()
	}
	o.bind = binding{to: ring.Hash(present.Realm(), o.key.Name()), plain: g.cfg.PlainContexts}
	return nil
}

// options folds the bucket's properties into the request.
func (g *Group) options(o *object) quorum.Options {
	p := g.cfg.Properties.Set().Bucket(o.key.Type, o.key.Bucket)
	o.how, o.ttl = o.params.resolve.Or(p.Resolve), p.TTL
	return fold(&o.params, p, g.cfg.Timeout, g.cfg.MaxTimeout)
}

func (g *Group) deleteOptions(o *object) quorum.Options {
	p := g.cfg.Properties.Set().Bucket(o.key.Type, o.key.Bucket)
	o.how = o.params.resolve.Or(p.Resolve)
	return foldDelete(&o.params, p, g.cfg.Timeout, g.cfg.MaxTimeout)
}
