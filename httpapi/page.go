package httpapi

import (
	"net/http"
	"strings"

	"cartwheel/internal/server/ui"
)

// pageRoutes are the page under /ui/, and what it reads every two seconds, beside /cluster.
func (a *API) pageRoutes(r *routes) {
	r.add(http.MethodGet, "/ui", opService, anybody, a.getPage)
	r.add(http.MethodGet, "/ui/{file}", opService, anybody, a.getPage)
	r.add(http.MethodGet, "/cluster/ring", opCluster, anyToken, a.getRing)
	r.add(http.MethodGet, "/cluster/nodes", opCluster, anyToken, a.getNodes)
	r.add(http.MethodGet, "/cluster/history", opCluster, anyToken, a.getHistory)
}

// getPage serves the page under /ui/ and its files.
func (a *API) getPage(x *exchange, r *http.Request) *failure {
	page := *r
	url := *r.URL
	page.URL = &url
	if url.Path == "/ui" {
		// Empty segments mean nothing to the router, but the page names its files relative to its own path.
		if path, _, _ := strings.Cut(r.RequestURI, "?"); !strings.HasSuffix(path, "/") {
			x.Header()["Location"] = []string{"ui/"}
			x.send(http.StatusPermanentRedirect)
			return nil
		}
		url.Path = "/ui/"
	}
	if !ui.Serve(x, &page) {
		return &failure{status: http.StatusNotFound, text: "the web console has no such file"}
	}
	return nil
}
