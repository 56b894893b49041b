package admin

import (
	"net/http"
	"sort"
	"strconv"
	"strings"

	"cartwheel/internal/monitor/status"
	"cartwheel/internal/server/ui"
	"cartwheel/internal/server/web"
)

// serviceRoutes are what supervisors, monitors and clients ask of the node itself.
func (g *Group) serviceRoutes(rt *web.Router) {
	rt.Add(web.Route{Method: http.MethodGet, Path: "/", Handler: g.getRoot,
		Op: web.OpService, Permission: web.AnyToken})
	rt.Add(web.Route{Method: http.MethodGet, Path: "/ping", Handler: g.getPing,
		Op: web.OpService, Permission: web.Public})
	rt.Add(web.Route{Method: http.MethodGet, Path: "/stats", Handler: g.getStats,
		Op: web.OpService, Permission: web.AnyToken})
	rt.Add(web.Route{Method: http.MethodGet, Path: "/livez", Handler: g.getLive,
		Op: web.OpService, Permission: web.Public})
	rt.Add(web.Route{Method: http.MethodGet, Path: "/readyz", Handler: g.getReady,
		Op: web.OpService, Permission: web.Public})
	rt.Add(web.Route{Method: http.MethodGet, Path: "/metrics", Handler: g.getMetrics,
		Op: web.OpService, Permission: web.AnyToken})
	rt.Add(web.Route{Method: http.MethodGet, Path: "/openapi.yaml", Handler: g.getDescription,
		Op: web.OpService, Permission: web.AnyToken})
}

// riakVersion is the version of Riak KV whose HTTP conventions are followed. Clients decide
// by it what they may ask for.
const riakVersion = "2.2.0"

// advertised are the resources that clients find through "/", by the names they look for.
// "/buckets" and "/types" stand for the paths below them.
var advertised = [...]struct{ name, path string }{
	{"riak_kv_wm_buckets", "/buckets"},
	{"riak_kv_wm_bucket_type", "/types"},
	{"riak_kv_wm_keylist", "/buckets"},
	{"riak_kv_wm_object", "/buckets"},
	{"riak_kv_wm_ping", "/ping"},
	{"riak_kv_wm_props", "/buckets"},
	{"riak_kv_wm_raw", "/riak"}, // the old paths
	{"riak_kv_wm_stats", "/stats"},
}

// getRoot lists the resources, as JSON or HTML and always in a Link header, which is where
// the Ruby client finds its paths. People's browsers are led to the page.
func (g *Group) getRoot(c *web.Context, r *http.Request) *web.Error {
	if ui.Wanted(r) {
		c.Header()["Location"] = []string{"ui/"}
		c.Header()["Vary"] = []string{"Accept, Sec-Fetch-Dest"}
		c.Send(http.StatusSeeOther)
		return nil
	}
	var links, page strings.Builder
	list := make(map[string]string, len(advertised))
	for i, v := range advertised {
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
	c.Send(http.StatusOK, []byte("<html><body><ul>"+page.String()+"</ul></body></html>\n"))
	return nil
}

func (g *Group) getPing(c *web.Context, _ *http.Request) *web.Error {
	c.Header()["Content-Type"] = []string{"text/html"}
	c.Send(http.StatusOK, []byte("OK"))
	return nil
}

// getLive says that the process answers; whether it can serve is getReady's.
func (g *Group) getLive(c *web.Context, _ *http.Request) *web.Error {
	c.Text(http.StatusOK, "OK\n")
	return nil
}

// notReady says why this node cannot serve object requests, "" if it can. Status.Fenced alone is no reason: if
// load balancers removed all nodes of a full cluster, nobody could read or delete. The node reports a failed store in
// Status.NotReady.
func (g *Group) notReady(s status.Snapshot) string {
	switch {
	case s.NotReady != "":
		return s.NotReady
	case g.cfg.Node.Ring() == nil:
		return "the node has not joined a cluster yet"
	}
	return ""
}

// getReady tells load balancers whether to send requests here.
func (g *Group) getReady(c *web.Context, _ *http.Request) *web.Error {
	if why := g.notReady(g.cfg.Node.Status()); why != "" {
		if c.IsAnonymous() { // the reason may name members and files
			why = "not ready; send a token to see the reason"
		}
		return &web.Error{Status: http.StatusServiceUnavailable, Text: why}
	}
	c.Text(http.StatusOK, "OK\n")
	return nil
}

func (g *Group) getMetrics(c *web.Context, r *http.Request) *web.Error {
	g.exposition.ServeHTTP(c, r)
	return nil
}

// stats are the figures of /stats, under the names that Riak's clients and tools know.
func (g *Group) stats() map[string]any {
	s := g.cfg.Node.Status()
	members := []string{}
	if present := g.cfg.Node.Ring(); present != nil {
		for _, m := range present.Members() {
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

// getStats answers with the figures as JSON, or as lines when Accept prefers plain text.
func (g *Group) getStats(c *web.Context, r *http.Request) *web.Error {
	stats := g.stats()
	c.Header()["Vary"] = []string{"Accept"}
	accept := web.HeaderValue(r.Header, "Accept")
	json, _ := web.MediaQuality(accept, "application/json")
	if text, _ := web.MediaQuality(accept, "text/plain"); text <= json {
		c.JSON(http.StatusOK, stats)
		return nil
	}
	lines := make([]string, 0, len(stats))
	for name, v := range stats {
		lines = append(lines, name+" : "+plainStat(v)+"\n")
	}
	sort.Strings(lines)
	c.Text(http.StatusOK, strings.Join(lines, ""))
	return nil
}

func plainStat(v any) string {
	switch v := v.(type) {
	case string:
		return v
	case []string:
		return "[" + strings.Join(v, ",") + "]"
	case int:
		return strconv.Itoa(v)
	case uint64:
		return strconv.FormatUint(v, 10)
	case bool:
		return strconv.FormatBool(v)
	}
	panic("httpapi: a statistic has an unknown type")
}

// getDescription answers with the description of the interface.
func (g *Group) getDescription(c *web.Context, _ *http.Request) *web.Error {
	c.Header()["Content-Type"] = []string{"application/yaml"}
	c.Send(http.StatusOK, g.cfg.OpenAPI)
	return nil
}
