package admin

import (
	"net/http"
	"strings"

	"cartwheel/internal/server/ui"
	"cartwheel/internal/server/web"
)

// addConsoleRoutes adds the web console under /ui/, and the routes that it polls in addition to
// /cluster.
func (g *Group) addConsoleRoutes(rt *web.Router) {
	rt.Add(web.Route{Method: http.MethodGet, Path: "/ui", Handler: g.getConsole,
		Op: web.OpService, Permission: web.Public, Source: web.FromNode})
	rt.Add(web.Route{Method: http.MethodGet, Path: "/ui/{file}", Handler: g.getConsole,
		Op: web.OpService, Permission: web.Public, Source: web.FromNode})
	rt.Add(web.Route{Method: http.MethodGet, Path: "/cluster/ring", Handler: g.getRing,
		Op: web.OpCluster, Permission: web.AnyToken, Source: web.FromMetadata})
	rt.Add(web.Route{Method: http.MethodGet, Path: "/cluster/nodes", Handler: g.getNodes,
		Op: web.OpCluster, Permission: web.AnyToken})
	rt.Add(web.Route{Method: http.MethodGet, Path: "/cluster/history", Handler: g.getHistory,
		V1Params: []string{"since"},
		Op:       web.OpCluster, Permission: web.AnyToken, Source: web.FromMetadata})
}

// getConsole serves the files of the web console.
func (g *Group) getConsole(c *web.Context, r *http.Request) *web.Error {
	if c.V1 { // The console uses relative URLs, and must work with nodes that have only the paths without the prefix.
		path, _, _ := strings.Cut(r.RequestURI, "?")
		c.Header()["Location"] = []string{strings.Repeat("../", max(1, strings.Count(path, "/")-1)) + "ui/" + c.PathVar("file")}
		c.Send(http.StatusTemporaryRedirect)
		return nil
	}
	page := *r
	url := *r.URL
	page.URL = &url
	if url.Path == "/ui" {
		// The router ignores a trailing slash, but the console's relative URLs need one.
		if path, _, _ := strings.Cut(r.RequestURI, "?"); !strings.HasSuffix(path, "/") {
			c.Header()["Location"] = []string{"ui/"}
			c.Send(http.StatusPermanentRedirect)
			return nil
		}
		url.Path = "/ui/"
	}
	if url.Path == "/ui/front.json" && g.cfg.ChaosURL != "" {
		c.Header()["Cache-Control"] = []string{"no-store"}
		c.JSON(http.StatusOK, map[string]any{"chaos": false, "lab": g.cfg.ChaosURL + "/ui/#/lab"})
		return nil
	}
	if !ui.Serve(c, &page) {
		return &web.Error{Status: http.StatusNotFound, Text: "the web console has no such file"}
	}
	return nil
}
