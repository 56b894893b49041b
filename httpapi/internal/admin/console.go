package admin

import (
	"net/http"
	"strings"

	"cartwheel/internal/server/ui"
	"cartwheel/internal/server/web"
)

// pageRoutes are the page under /ui/, and what it reads every two seconds, beside /cluster.
func (g *Group) pageRoutes(rt *web.Router) {
	rt.Add(web.Route{Method: http.MethodGet, Path: "/ui", Handler: g.getPage,
		Op: web.OpService, Permission: web.Public})
	rt.Add(web.Route{Method: http.MethodGet, Path: "/ui/{file}", Handler: g.getPage,
		Op: web.OpService, Permission: web.Public})
	rt.Add(web.Route{Method: http.MethodGet, Path: "/cluster/ring", Handler: g.getRing,
		Op: web.OpCluster, Permission: web.AnyToken})
	rt.Add(web.Route{Method: http.MethodGet, Path: "/cluster/nodes", Handler: g.getNodes,
		Op: web.OpCluster, Permission: web.AnyToken})
	rt.Add(web.Route{Method: http.MethodGet, Path: "/cluster/history", Handler: g.getHistory,
		Op: web.OpCluster, Permission: web.AnyToken})
}

// getPage serves the page under /ui/ and its files.
func (g *Group) getPage(c *web.Context, r *http.Request) *web.Error {
	page := *r
	url := *r.URL
	page.URL = &url
	if url.Path == "/ui" {
		// Empty segments mean nothing to the router, but the page names its files relative to its own path.
		if path, _, _ := strings.Cut(r.RequestURI, "?"); !strings.HasSuffix(path, "/") {
			c.Header()["Location"] = []string{"ui/"}
			c.Send(http.StatusPermanentRedirect)
			return nil
		}
		url.Path = "/ui/"
	}
	if !ui.Serve(c, &page) {
		return &web.Error{Status: http.StatusNotFound, Text: "the web console has no such file"}
	}
	return nil
}
