package buckets

import (
	"encoding/json"
	"errors"
	"net/http"

	"cartwheel/internal/data/props"
	"cartwheel/internal/server/web"
	"cartwheel/ring"
)

// getTypes answers with the names of all bucket types that this node knows and the caller may see.
func (g *Group) getTypes(c *web.Context, _ *http.Request) *web.Error {
	c.JSON(http.StatusOK, map[string][]string{"types": g.visibleTypes(c)})
	return nil
}

// getTypeProps answers GET and HEAD of a bucket type's properties.
func (g *Group) getTypeProps(c *web.Context, _ *http.Request) *web.Error {
	key, e := g.bucket(c)
	if e != nil {
		return e
	}
	c.JSON(http.StatusOK, map[string]map[string]json.RawMessage{
		"props": g.cfg.Properties.Set().TypeJSON(key.Type)})
	return nil
}

// putTypeProps changes some properties of a bucket type, and makes the type if there is none
// of this name.
func (g *Group) putTypeProps(c *web.Context, r *http.Request) *web.Error {
	key, e := web.PathKey(c)
	if e != nil {
		return e
	}
	if key.Type == ring.DefaultType {
		// The resource exists and has no such method, unlike its siblings.
		c.Header()["Allow"] = []string{"HEAD, GET"}
		return &web.Error{Status: http.StatusMethodNotAllowed, Text: props.ErrDefaultType.Error()}
	}
	body, e := propsBody(c, r)
	if e != nil {
		return e
	}
	change, err := props.ParseTypeChange(key.Type, body)
	if errors.Is(err, props.ErrTypeName) {
		return web.BadRequest(web.BadPath, err.Error())
	}
	if err != nil {
		return g.failedProps(c, key, err)
	}
	return g.changeProps(c, r, key, change)
}

// visibleTypes returns the types in which the caller may read something.
func (g *Group) visibleTypes(c *web.Context) []string {
	t, visible := c.RestrictedToken(), []string{}
	for _, name := range g.cfg.Properties.Set().Types() {
		if t == nil || t.Sees(name) {
			visible = append(visible, name)
		}
	}
	return visible
}
