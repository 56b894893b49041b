package buckets

import (
	"net/http"

	"cartwheel/internal/server/admission"
	"cartwheel/internal/server/web"
)

// RegisterLegacy adds Riak's legacy paths for the default bucket type: /riak/BUCKET for the properties
// and keys of a bucket, and /riak for the list of buckets. It must be called after RegisterRoutes.
func (g *Group) RegisterLegacy(rt *web.Router) {
	rt.Add(web.Route{Method: http.MethodGet, Path: "/riak/{bucket}", Handler: g.getLegacyBucket,
		Op: web.OpProps, Permission: web.ReadBucket, Query: keyListRules, Source: web.FromMetadata})
	rt.Add(web.Route{Method: http.MethodPut, Path: "/riak/{bucket}", Handler: g.putProps, UsesTime: true,
		Op: web.OpProps, Permission: web.AdminBucket, Query: propsRules, Source: web.FromMetadata})
	rt.Add(web.Route{Method: http.MethodGet, Path: "/riak", Handler: g.getList,
		Op: web.OpList, Permission: web.ReadType, Query: bucketListRules, Scans: true})
}

// getLegacyBucket serves /riak/BUCKET, which returns the bucket's properties, its keys, or both.
func (g *Group) getLegacyBucket(c *web.Context, r *http.Request) *web.Error {
	l, e := g.parseListRequest(c, r)
	switch {
	case e != nil:
		return e
	case l.form != listNone:
		c.Op = web.OpList
		l.props = !l.noProps
		if r, e = c.AwaitTurn(admission.Scan, r); e != nil {
			return e
		}
		return g.serveList(c, r, l)
	case l.noProps:
		warnNoList(c, &l)
		c.JSON(http.StatusOK, struct{}{})
		return nil
	case l.query.Prefix != "" || l.query.Start != "" || l.query.Sorted || l.escaped:
		warnNoList(c, &l) // Only a list uses these parameters.
	}
	return g.getProps(c, r)
}
