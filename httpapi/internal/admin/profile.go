package admin

import (
	"net/http"
	"net/http/pprof"
	"slices"
	"strconv"
	"strings"

	"cartwheel/internal/server/web"
)

// profiles lists the Go runtime profiles that a node serves. It omits cmdline, because the command
// line may contain a URL with a password.
var profiles = []string{"allocs", "goroutine", "heap", "profile", "threadcreate", "trace"}

// maxProfileSeconds limits how long a profile may slow down the node.
const maxProfileSeconds = 300

// addProfileRoutes adds the routes for "go tool pprof".
func (g *Group) addProfileRoutes(rt *web.Router) {
	rt.Add(web.Route{Method: http.MethodGet, Path: "/debug/pprof", Handler: getProfiles,
		Op: web.OpService, Permission: web.AdminProcess, Source: web.FromNode})
	rt.Add(web.Route{Method: http.MethodGet, Path: "/debug/pprof/{profile}", Handler: getProfile,
		V1Params: []string{"seconds", "debug", "gc"},
		Op:       web.OpService, Permission: web.AdminProcess, Source: web.FromNode})
}

// getProfiles serves the names of the available Go runtime profiles, one per line.
func getProfiles(c *web.Context, _ *http.Request) *web.Error {
	c.Text(http.StatusOK, strings.Join(profiles, "\n")+"\n")
	return nil
}

// getProfile serves the Go runtime profile that the path names. A CPU profile or a trace blocks for
// the number of seconds in the query, which is at most maxProfileSeconds.
func getProfile(c *web.Context, r *http.Request) *web.Error {
	name := c.PathVar("profile")
	if !slices.Contains(profiles, name) {
		return &web.Error{Status: http.StatusNotFound, Text: "unknown profile; the available profiles are " + strings.Join(profiles, ", ")}
	}
	r.Form = r.URL.Query() // Otherwise pprof would also parse the body.
	if n, err := strconv.Atoi(r.Form.Get("seconds")); r.Form.Has("seconds") && (err != nil || n < 1 || n > maxProfileSeconds) {
		return web.BadRequest(web.BadParameter, "seconds must be between 1 and "+strconv.Itoa(maxProfileSeconds))
	}
	w := &profileWriter{Context: c}
	switch {
	case c.Head:
		c.Header()["Content-Type"] = []string{"application/octet-stream"}
		c.WriteHeader(http.StatusOK)
	case name == "profile":
		pprof.Profile(w, r)
	case name == "trace":
		pprof.Trace(w, r)
	default:
		pprof.Handler(name).ServeHTTP(w, r)
	}
	if w.errorStatus != 0 {
		c.Text(w.errorStatus, w.errorText.String())
	}
	return nil
}

// profileWriter holds back an error of package pprof, so that the client gets the error in the format that it has asked for.
type profileWriter struct {
	*web.Context
	errorStatus int
	errorText   strings.Builder
}

func (w *profileWriter) WriteHeader(status int) {
	if status >= http.StatusBadRequest {
		w.errorStatus = status
		return
	}
	w.Context.WriteHeader(status)
}

func (w *profileWriter) Write(b []byte) (int, error) {
	if w.errorStatus != 0 {
		return w.errorText.Write(b)
	}
	return w.Context.Write(b)
}
