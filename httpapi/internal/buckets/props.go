package buckets

import (
	"encoding/json"
	"errors"
	"net/http"
	"strings"

	"cartwheel/internal/data/props"
	"cartwheel/internal/server/web"
	"cartwheel/ring"
)

// maxPropsBytes bounds the body of a change. Package props has a limit of its own below it,
// with a better explanation.
const maxPropsBytes = 128 << 10

// propsRoutes are the properties of buckets and of bucket types.
func (g *Group) propsRoutes(rt *web.Router) {
	rt.AddTyped(web.Route{Method: http.MethodGet, Path: "/buckets/{bucket}/props", Handler: g.getProps,
		Op: web.OpProps, Permission: web.ReadBucket, Query: propsRules})
	rt.AddTyped(web.Route{Method: http.MethodPut, Path: "/buckets/{bucket}/props", Handler: g.putProps,
		Op: web.OpProps, Permission: web.AdminBucket, Query: propsRules})
	rt.AddTyped(web.Route{Method: http.MethodDelete, Path: "/buckets/{bucket}/props", Handler: g.deleteProps,
		Op: web.OpProps, Permission: web.AdminBucket, Query: propsRules})
	rt.Add(web.Route{Method: http.MethodGet, Path: "/types", Handler: g.getTypes,
		Op: web.OpProps, Permission: web.AnyToken, Query: typeListRules})
	rt.Add(web.Route{Method: http.MethodGet, Path: "/types/{type}/props", Handler: g.getTypeProps,
		Op: web.OpProps, Permission: web.ReadType, Query: propsRules})
	rt.Add(web.Route{Method: http.MethodPut, Path: "/types/{type}/props", Handler: g.putTypeProps,
		Op: web.OpProps, Permission: web.AdminCluster, Query: propsRules})
}

// getProps answers GET and HEAD of a bucket's properties.
func (g *Group) getProps(c *web.Context, _ *http.Request) *web.Error {
	key, e := g.bucket(c)
	if e != nil {
		return e
	}
	c.JSON(http.StatusOK, map[string]map[string]json.RawMessage{
		"props": g.cfg.Properties.Set().JSON(key.Type, key.Bucket)})
	return nil
}

// bucket reads type and bucket from the path.
func (g *Group) bucket(c *web.Context) (ring.Key, *web.Error) {
	key, e := web.PathKey(c)
	if e != nil {
		return key, e
	}
	return key, g.router.CheckType(key)
}

// putProps changes some properties of a bucket.
func (g *Group) putProps(c *web.Context, r *http.Request) *web.Error {
	key, e := g.bucket(c)
	if e != nil {
		return e
	}
	body, e := propsBody(c, r)
	if e != nil {
		return e
	}
	change, err := props.ParseChange(key.Type, key.Bucket, body)
	if err != nil {
		return g.failedProps(c, key, err)
	}
	return g.changeProps(c, r, key, change)
}

// propsBody reads the body of a change.
func propsBody(c *web.Context, r *http.Request) ([]byte, *web.Error) {
	if stored, _ := web.ParseContentType(web.HeaderValue(r.Header, "Content-Type")); !strings.EqualFold(strings.SplitN(stored, ";", 2)[0], "application/json") {
		return nil, web.NewError(http.StatusUnsupportedMediaType, web.BadHeader, "Content-Type must be application/json")
	}
	body, err := web.ReadBody(c, r, maxPropsBytes)
	if _, ok := errors.AsType[*http.MaxBytesError](err); ok {
		return nil, propsTooLarge(props.ErrTooLarge)
	}
	if err != nil {
		return nil, c.BodyError(err)
	}
	return body, nil
}

func propsTooLarge(err error) *web.Error {
	return web.NewError(http.StatusRequestEntityTooLarge, web.BadProperties, err.Error())
}

// deleteProps puts all properties of a bucket back to the defaults.
func (g *Group) deleteProps(c *web.Context, r *http.Request) *web.Error {
	key, e := g.bucket(c)
	if e != nil {
		return e
	}
	return g.changeProps(c, r, key, props.ResetChange(key.Type, key.Bucket))
}

// changeProps applies a change and answers.
func (g *Group) changeProps(c *web.Context, r *http.Request, key ring.Key, change props.Change) *web.Error {
	if e := g.mayChange(r, key, change); e != nil {
		return e
	}
	if err := g.cfg.Properties.Apply(r.Context(), change); err != nil {
		return g.failedProps(c, key, err)
	}
	for _, sentence := range change.Doubts() {
		c.Warn(sentence)
	}
	c.Send(http.StatusNoContent)
	return nil
}

// failedProps answers an error of package props. Two of them have a form of their own.
func (g *Group) failedProps(c *web.Context, key ring.Key, err error) *web.Error {
	if invalid, ok := errors.AsType[*props.InvalidError](err); ok {
		c.RecordError(&web.Error{Reason: web.BadProperties})
		c.JSON(http.StatusBadRequest, invalid.Messages)
		return nil
	}
	switch {
	case errors.Is(err, props.ErrForm), errors.Is(err, props.ErrTypeForm):
		c.SendError(web.BadRequest(web.BadProperties, err.Error()))
		return nil
	case errors.Is(err, props.ErrTooLarge):
		return propsTooLarge(err)
	case errors.Is(err, props.ErrFull):
		return web.NewError(http.StatusInsufficientStorage, web.BadProperties, err.Error())
	}
	g.cfg.Logger.Error("bucket properties could not be changed", "type", key.Type, "bucket", key.Bucket, "err", err)
	return web.TryLater(web.Unavailable, err.Error())
}

// mayChange refuses another n_val for a bucket, or a bucket type, that is not empty: its
// objects would lie on the replicas of the old one, where requests of the new one do not look
// for them. That holds also for a type that is new here: other nodes may know it already.
func (g *Group) mayChange(r *http.Request, key ring.Key, change props.Change) *web.Error {
	property, needed := change.NeedsEmptyBucket(g.cfg.Properties.Set())
	if !needed {
		return nil
	}
	what := "the bucket"
	if key.Bucket == "" {
		what = "every bucket of the type"
	}
	empty, err := g.cfg.Properties.BucketEmpty(r.Context(), key.Type, key.Bucket)
	if err != nil {
		return web.TryLater(web.Unavailable, property+" can be changed only while "+what+" is empty, "+
			"and this cannot be checked at the moment: "+err.Error())
	}
	if !empty {
		return web.NewError(http.StatusConflict, web.BadProperties,
			property+" can be changed only while "+what+" is empty, and deleted keys count until their tombstones are reaped (up to a "+
				"day); copy the objects to a new bucket with the desired "+property+" instead")
	}
	return nil
}
