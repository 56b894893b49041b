package buckets

import (
	"errors"
	"net/http"

	"cartwheel/httpapi/internal/objects"
	"cartwheel/internal/data/props"
	"cartwheel/internal/server/web"
	"cartwheel/ring"
)

// getTypes serves the names of the bucket types that the caller may see.
func (g *Group) getTypes(c *web.Context, _ *http.Request) *web.Error {
	c.JSON(http.StatusOK, map[string][]string{"types": g.visibleTypes(c)})
	return nil
}

// getTypeProps serves the properties of a bucket type.
func (g *Group) getTypeProps(c *web.Context, r *http.Request) *web.Error {
	key, e := g.bucketFromPath(c, r)
	if e != nil {
		return e
	}
	if e := g.router.CheckTypeCreated(key); e != nil {
		return e
	}
	sendProps(c, g.cfg.Properties.Set().TypeJSON(key.Type))
	return nil
}

// putTypeProps changes the properties of a bucket type, and creates the type if it does not exist.
func (g *Group) putTypeProps(c *web.Context, r *http.Request) *web.Error {
	key, e := web.PathKey(c)
	if e != nil {
		return e
	}
	if key.Type == ring.DefaultType {
		// The default type exists but cannot be changed, so it lacks the method PUT.
		c.Header()["Allow"] = []string{"HEAD, GET"}
		return &web.Error{Status: http.StatusMethodNotAllowed, Text: props.ErrDefaultType.Error()}
	}
	if e := objects.CheckLinearizableGuard(g.cfg.Properties.Set, key.Type, r.URL.RawQuery); e != nil {
		return e
	}
	body, e := readPropsBody(c, r, g.cfg.Properties.Set().WithBuiltInType(key.Type).TypeJSON(key.Type))
	if e != nil {
		return e
	}
	change, err := props.ParseTypeChange(key.Type, body)
	if errors.Is(err, props.ErrTypeName) {
		return web.BadRequest(web.BadPath, err.Error())
	}
	if err != nil {
		return g.handlePropsError(c, key, err)
	}
	return g.changeProps(c, r, key, change)
}

// visibleTypes returns the bucket types in which the caller may read at least one bucket.
func (g *Group) visibleTypes(c *web.Context) []string {
	t, visible := c.RestrictedToken(), []string{}
	for _, name := range g.cfg.Properties.Set().Types() {
		if t == nil || t.Sees(name) {
			visible = append(visible, name)
		}
	}
	return visible
}
