package admin

import (
	"fmt"
	"net/http"
	"sort"
	"strings"
	"sync"

	"cartwheel/httpapi/internal/apidoc"
	"cartwheel/internal/monitor/status"
	"cartwheel/internal/server/ui"
	"cartwheel/internal/server/web"
)

// addServiceRoutes adds the routes for health checks, metrics and API discovery.
func (g *Group) addServiceRoutes(rt *web.Router) {
	g.v1OpenAPI = sync.OnceValues(func() ([]byte, error) { return apidoc.V1(g.cfg.OpenAPI, rt.Routes()) })
	rt.Add(web.Route{Method: http.MethodGet, Path: "/", Handler: g.getRoot,
		Op: web.OpService, Permission: web.AnyToken, Source: web.FromNode})
	rt.Add(web.Route{Method: http.MethodGet, Path: "/ping", Handler: g.getPing,
		Op: web.OpService, Permission: web.Public, Source: web.FromNode})
	rt.Add(web.Route{Method: http.MethodGet, Path: "/stats", Handler: g.getStats,
		Op: web.OpService, Permission: web.AnyToken, Source: web.FromNode})
	rt.Add(web.Route{Method: http.MethodGet, Path: "/livez", Handler: g.getLive,
		Op: web.OpService, Permission: web.Public, Source: web.FromNode})
	rt.Add(web.Route{Method: http.MethodGet, Path: "/readyz", Handler: g.getReady,
		Op: web.OpService, Permission: web.Public, Source: web.FromNode, Query: readyRules})
	rt.Add(web.Route{Method: http.MethodGet, Path: "/metrics", Handler: g.getMetrics,
		Op: web.OpService, Permission: web.AnyToken, Source: web.FromNode})
	rt.Add(web.Route{Method: http.MethodGet, Path: "/openapi.yaml", Handler: g.getOpenAPI,
		Op: web.OpService, Permission: web.AnyToken, Source: web.FromNode})
}

// riakVersion is the version of Riak KV whose HTTP API Cartwheel follows. Riak's clients use it to
// decide which features are available.
const riakVersion = "2.2.0"

// advertisedResources lists the resources that Riak's clients discover through "/", under the names
// that they expect. "/buckets" and "/types" are prefixes.
var advertisedResources = [...]struct{ name, path string }{
	{"riak_kv_wm_buckets", "/buckets"},
	{"riak_kv_wm_bucket_type", "/types"},
	{"riak_kv_wm_counter", "/buckets"},
	{"riak_kv_wm_crdt", "/types"},
	{"riak_kv_wm_index", "/buckets"},
	{"riak_kv_wm_keylist", "/buckets"},
	{"riak_kv_wm_object", "/buckets"},
	{"riak_kv_wm_ping", "/ping"},
	{"riak_kv_wm_props", "/buckets"},
	{"riak_kv_wm_raw", "/riak"}, // the legacy paths
	{"riak_kv_wm_stats", "/stats"},
}

// rootIntroduction precedes Riak's list of resources. Its lines are short, because most people see it in a terminal.
const rootIntroduction = `<h1>Cartwheel</h1>
<p>The web console is at <a href="ui/">/ui/</a>.</p>
<p>The API is described in <a href="v1/openapi.yaml">/v1/openapi.yaml</a>.</p>
<p>To store or read a value, send PUT or GET to /v1/buckets/BUCKET/keys/KEY.</p>
<p>Riak's clients look for these resources:</p>
`

// getRoot lists the resources as JSON or HTML. It always includes them in a Link header too, where
// the Ruby client looks for them. Browsers are redirected to the web console.
func (g *Group) getRoot(c *web.Context, r *http.Request) *web.Error {
	if ui.IsBrowserNavigation(r) {
		c.Header()["Location"] = []string{"ui/"}
		c.Header()["Vary"] = []string{"Accept, Sec-Fetch-Dest"}
		c.Send(http.StatusSeeOther)
		return nil
	}
	if c.V1 {
		c.JSON(http.StatusOK, map[string]string{"value": "/v1/buckets/BUCKET/keys/KEY", "buckets": "/v1/buckets", "cluster": "/v1/cluster",
			"openapi": "/v1/openapi.yaml", "console": "/ui/"})
		return nil
	}
	var links, page strings.Builder
	list := make(map[string]string, len(advertisedResources))
	for i, v := range advertisedResources {
		if i > 0 {
			links.WriteByte(',')
		}
		links.WriteString("<" + v.path + `>; rel="` + v.name + `"`)
		page.WriteString(`<li><a href="` + v.path + `">` + v.name + "</a></li>")
		list[v.name] = v.path
	}
	c.Header()["Link"] = []string{links.String()}
	c.Header()["Vary"] = []string{"Accept, Sec-Fetch-Dest"}
	accept := web.HeaderValue(r.Header, "Accept")
	html, _ := web.MediaQuality(accept, "text/html")
	if json, _ := web.MediaQuality(accept, "application/json"); json > html {
		c.JSON(http.StatusOK, list)
		return nil
	}
	c.Header()["Content-Type"] = []string{"text/html"}
	c.Send(http.StatusOK, []byte("<html><body>\n"+rootIntroduction+"<ul>"+page.String()+"</ul></body></html>\n"))
	return nil
}

func (g *Group) getPing(c *web.Context, _ *http.Request) *web.Error {
	c.Header()["Content-Type"] = []string{"text/html"}
	c.Send(http.StatusOK, []byte("OK"))
	return nil
}

// getLive serves the liveness probe, which succeeds even if the node is not ready.
func (g *Group) getLive(c *web.Context, _ *http.Request) *web.Error {
	c.Text(http.StatusOK, "OK\n")
	return nil
}

// notReadyReason returns why this node cannot serve object requests, or "" if it can. Read-only
// mode alone is not a reason: if load balancers removed all nodes of a full cluster, clients could
// neither read nor delete. A failed store is reported through s.NotReady.
func (g *Group) notReadyReason(s status.Snapshot) string {
	switch {
	case s.NotReady != "":
		return s.NotReady
	case g.cfg.Node.Ring() == nil:
		return "the node has not joined a cluster yet"
	}
	return ""
}

var readyRules = &web.QueryRules{Request: "a readiness check", Names: []string{"quorum"}, Private: true}

// getReady serves the readiness probe, which tells load balancers whether to send requests to this
// node. With quorum=true, the node must also reach a quorum.
func (g *Group) getReady(c *web.Context, r *http.Request) *web.Error {
	var needsQuorum web.Optional[bool]
	if query := r.URL.Query(); query.Has("quorum") {
		if problem := web.SetBool(&needsQuorum, "quorum", query.Get("quorum")); problem != "" {
			return web.BadRequest(web.BadParameter, problem)
		}
	}

	reason := g.notReadyReason(g.cfg.Node.Status())
	if reason == "" && needsQuorum.Value && g.cfg.CheckQuorum != nil {
		if err := g.cfg.CheckQuorum(); err != nil {
			reason = err.Error()
		}
	}

	if reason != "" {
		if c.IsAnonymous() { // The reason may reveal the names of members and files.
			reason = "not ready; send a token to see the reason"
		}
		return &web.Error{Status: http.StatusServiceUnavailable, Text: reason}
	}
	c.Text(http.StatusOK, "OK\n")
	return nil
}

func (g *Group) getMetrics(c *web.Context, r *http.Request) *web.Error {
	g.exposition.ServeHTTP(c, r)
	return nil
}

// riakStats returns the values of /stats, under the names that Riak's clients and tools expect.
func (g *Group) riakStats() map[string]any {
	s := g.cfg.Node.Status()
	members := []string{}
	if current := g.cfg.Node.Ring(); current != nil {
		for _, m := range current.Members() {
			members = append(members, m.Name)
		}
	}
	return map[string]any{
		"nodename":           s.Name,
		"riak_kv_version":    riakVersion,
		"riak_core_version":  riakVersion,
		"cartwheel_version":  g.cfg.Version,
		"ring_members":       members,
		"ring_num_members":   len(members),
		"node_gets_total":    s.Quorum.Gets,
		"node_puts_total":    s.Quorum.Puts + s.Quorum.Deletes,
		"read_repairs_total": s.Quorum.ReadRepairs,
		"storage_fenced":     s.Fenced != "",
	}
}

// getStats serves /stats as JSON, or as lines of text if the Accept header prefers that.
func (g *Group) getStats(c *web.Context, r *http.Request) *web.Error {
	if g.cfg.Node.Ring() == nil {
		c.MarkIsolated(noMembersWarning)
	}
	stats := g.riakStats()
	c.Header()["Vary"] = []string{"Accept"}
	accept := web.HeaderValue(r.Header, "Accept")
	json, _ := web.MediaQuality(accept, "application/json")
	if text, _ := web.MediaQuality(accept, "text/plain"); text <= json {
		c.JSON(http.StatusOK, stats)
		return nil
	}
	lines := make([]string, 0, len(stats))
	for name, v := range stats {
		lines = append(lines, name+" : "+formatStat(v)+"\n")
	}
	sort.Strings(lines)
	c.Text(http.StatusOK, strings.Join(lines, ""))
	return nil
}

// formatStat formats a value of /stats for the plain-text response.
func formatStat(v any) string {
	if list, ok := v.([]string); ok {
		return "[" + strings.Join(list, ",") + "]"
	}
	return fmt.Sprint(v)
}

func (g *Group) getOpenAPI(c *web.Context, _ *http.Request) *web.Error {
	document := g.cfg.OpenAPI
	if c.V1 {
		var err error
		if document, err = g.v1OpenAPI(); err != nil {
			return web.ExplainError(err)
		}
	}
	c.Header()["Content-Type"] = []string{"application/yaml"}
	c.Send(http.StatusOK, document)
	return nil
}
