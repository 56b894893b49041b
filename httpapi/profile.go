package httpapi

import (
	"net/http"
	"net/http/pprof"
	"slices"
	"strconv"
	"strings"
)

// profiles are those of the Go runtime that a node collects. The command line is none: it may hold a URL with a password.
var profiles = []string{"allocs", "goroutine", "heap", "profile", "threadcreate", "trace"}

// maxProfileSeconds bounds how long a profile slows the node; more is 400.
const maxProfileSeconds = 300

// profileRoutes are what "go tool pprof" reads.
func (a *API) profileRoutes(r *routes) {
	r.add(http.MethodGet, "/debug/pprof", opService, adminProcess, getProfiles)
	r.add(http.MethodGet, "/debug/pprof/{profile}", opService, adminProcess, getProfile)
}

func getProfiles(x *exchange, _ *http.Request) *failure {
	x.text(http.StatusOK, strings.Join(profiles, "\n")+"\n")
	return nil
}

func getProfile(x *exchange, r *http.Request) *failure {
	name := x.match.Vars["profile"]
	if !slices.Contains(profiles, name) {
		return &failure{status: http.StatusNotFound, text: "unknown profile; the available profiles are " + strings.Join(profiles, ", ")}
	}
	r.Form = r.URL.Query() // pprof would look into the body as well
	if n, err := strconv.Atoi(r.Form.Get("seconds")); r.Form.Has("seconds") && (err != nil || n < 1 || n > maxProfileSeconds) {
		return bad(badParameter, "seconds must be between 1 and "+strconv.Itoa(maxProfileSeconds))
	}
	switch {
	case x.head:
		x.Header()["Content-Type"] = []string{"application/octet-stream"}
		x.WriteHeader(http.StatusOK)
	case name == "profile":
		pprof.Profile(x, r)
	case name == "trace":
		pprof.Trace(x, r)
	default:
		pprof.Handler(name).ServeHTTP(x, r)
	}
	return nil
}
