package web

import (
	"net/http"
	"strings"
)

// serveNotFound responds to a request whose path matches no route.
func (c *Context) serveNotFound(r *http.Request) {
	status, text := explainNotFound(r.URL.EscapedPath())
	if c.V1 && text == noSuchResource {
		text += "; values are at /buckets/BUCKET/keys/KEY"
	}
	if c.V1 && strings.Contains(text, "/keys/KEY") {
		text += "\n" + otherRoutes
	}
	c.sendErrorAs(false, &Error{Status: status, Code: "unknown_route", Text: text})
}

const (
	noSuchResource = "there is no such resource"
	otherRoutes    = `To count, POST a number to /buckets/BUCKET/counters/KEY. For a set, POST {"add":"x"} to ` +
		"/types/sets/buckets/BUCKET/datatypes/KEY. A bucket also has .../props, .../batch, .../index and .../changes. " +
		"All routes are in /openapi.yaml."
)

// methodAdvice returns what a client probably wants who sends the wrong method to this path template, or "".
func methodAdvice(path string) string {
	if strings.HasSuffix(path, "/buckets") || strings.HasSuffix(path, "/buckets/{bucket}") || strings.HasSuffix(path, "/keys") {
		return "A bucket exists once it has a value. Its values are at /buckets/BUCKET/keys/KEY, its list of keys is at .../keys, " +
			"and its properties are at .../props. DELETE /buckets/BUCKET deletes all of its keys.\n"
	}
	return ""
}

// explainNotFound returns the status and message for a canonical path that matches no route. Riak
// features that Cartwheel lacks get 501, because clients would interpret a 404 as an empty result.
// A malformed index query gets 400 for the same reason.
func explainNotFound(path string) (status int, text string) {
	s := strings.Split(path[1:], "/")
	if len(s) > 2 && s[0] == "types" {
		s = s[2:]
	}
	switch {
	case s[0] == "mapred":
		return http.StatusNotImplemented, "MapReduce is not supported; list the keys and read them in batches instead"
	case s[0] == "solr", s[0] == "search":
		return http.StatusNotImplemented, "search is not supported"
	case strings.HasPrefix(s[0], "health"), s[0] == "status", s[0] == "ready":
		return http.StatusNotFound, noSuchResource + "; /readyz says whether this node serves requests, and /cluster has the health of the cluster"
	case len(s) < 3 || s[0] != "buckets" && s[0] != "riak":
		return http.StatusNotFound, noSuchResource
	case s[0] == "buckets" && s[2] == "index":
		return http.StatusBadRequest, "an index query needs one term or two, as in /buckets/BUCKET/index/FIELD/TERM and .../FIELD/FROM/TO; " +
			"a term must not be empty, and a slash in a term must be encoded as %2F"
	case s[0] == "buckets" && (s[2] == "counters" || s[2] == "datatypes"):
		return http.StatusNotFound, "there is no such resource; data types are at /types/TYPE/buckets/BUCKET/datatypes/KEY, " +
			"the counters of the default bucket type are at /buckets/BUCKET/counters/KEY, and a slash in a name must be encoded as %2F"
	case strings.Count(s[len(s)-1], ",") == 2:
		return http.StatusNotImplemented, "link walking is not supported; links are only stored and returned with their object"
	}
	return http.StatusNotFound, "there is no such resource; objects are at /buckets/BUCKET/keys/KEY, and a slash in a name must be encoded as %2F"
}
