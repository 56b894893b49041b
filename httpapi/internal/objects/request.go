package objects

import (
	"net/http"
	"strings"
	"time"

	"cartwheel/internal/data/crdt"
	"cartwheel/internal/data/props"
	"cartwheel/internal/server/web"
	"cartwheel/quorum"
	"cartwheel/ring"
	"cartwheel/vclock"
)

// objectRequest holds the parsed path, parameters and bucket settings that all operations on an
// object need.
type objectRequest struct {
	key            ring.Key
	params         params
	kind           typeKind // of the bucket type
	keyGenerated   bool     // the node has generated the key
	idempotencyKey string   // "" if the request has none
	bind           contextBinding
	resolve        props.Resolve // how siblings are merged for the response
	ttl            time.Duration // the bucket's ttl property
	dataType       crdt.Type     // the bucket's data type, or None
	hllPrecision   int
	session        *session // nil if the request has none
}

// contextBinding ties encoded contexts to one cluster and key, so that a context of another key is
// rejected.
type contextBinding struct {
	keyHash uint64 // the hash of the cluster and the key
	// plain reports whether a member runs version 0.1.0, which accepts only the original form of contexts. It is called when
	// the response is written, because a node that has just started learns the versions while the request waits.
	plain func() bool
}

// encode returns a vector clock as the context that clients receive.
func (b contextBinding) encode(c vclock.Clock) string {
	if b.plain != nil && b.plain() {
		return vclock.PlainContext(vclock.EncodeContext(c.Unmarked(), b.keyHash))
	}
	return vclock.EncodeContext(c, b.keyHash)
}

// parseObjectRequest parses the path and query of an object request, determines the kind of its
// bucket type, and adds the consistency preset to the receipt notes.
func (g *Group) parseObjectRequest(c *web.Context, r *http.Request) (objectRequest, *web.Error) {
	key, e := web.PathKey(c)
	if e != nil {
		return objectRequest{}, e
	}
	params, problems := queryCacheOf(c).parse(r.URL.RawQuery)
	if problems != nil {
		return objectRequest{}, web.BadRequest(web.BadParameter, strings.Join(problems, "\n"))
	}
	c.ReceiptNotes = params.consistency.receiptNote()
	o := objectRequest{key: key, params: params}
	e = g.classifyType(c, r, &o)
	return o, e
}

// bindContexts sets o.bind for this cluster and for the key with the given [ring.Key.Name].
func (g *Group) bindContexts(o *objectRequest, name string) {
	o.bind = contextBinding{keyHash: ring.Hash(g.cfg.Node.Ring().Realm(), name), plain: g.cfg.PlainContexts}
}

// quorumOptions returns the coordinator's options for a read or put, from the request's parameters
// and the bucket's properties. It also copies the other properties that the request needs into o.
func (g *Group) quorumOptions(o *objectRequest) quorum.Options {
	p := g.cfg.Properties.Set().Bucket(o.key.Type, o.key.Bucket)
	o.resolve, o.ttl = o.params.resolve.Or(p.Resolve), p.TTL
	o.dataType, o.hllPrecision = p.DataType, p.HLLPrecision
	return resolveOptions(&o.params, p, g.cfg.Timeout, g.cfg.MaxTimeout)
}

// deleteOptions is like quorumOptions, but for a delete, which has no ttl and uses the quorum rw.
func (g *Group) deleteOptions(o *objectRequest) quorum.Options {
	p := g.cfg.Properties.Set().Bucket(o.key.Type, o.key.Bucket)
	o.resolve, o.dataType = o.params.resolve.Or(p.Resolve), p.DataType
	return resolveDeleteOptions(&o.params, p, g.cfg.Timeout, g.cfg.MaxTimeout)
}
