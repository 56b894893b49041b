package web

import (
	"net/http"
	"strings"
)

// serveNotFound responds to a request whose path matches no route.
func (c *Context) serveNotFound(r *http.Request) {
	status, text := explainNotFound(r.URL.EscapedPath(), c.V1)
	c.sendErrorAs(false, &Error{Status: status, Code: "unknown_route", Text: text})
}

const (
	noSuchResource = "there is no such resource"
	// BatchAdvice completes the error of a request below V1Prefix that seems to ask for several keys.
	BatchAdvice = `to read several keys in one request, POST a line such as {"op":"get","key":"a"} for each key to /v1/buckets/BUCKET/batch.`
	// PrefixAdvice completes the error of a request that seems to delete several keys. The confirmation comes last, so that
	// a URL which a shell or a "#" has cut short is refused.
	PrefixAdvice = "to delete the keys with a prefix, send DELETE /v1/buckets/BUCKET/keys?prefix=PREFIX&confirm=BUCKET."
	v1Routes     = `; values are at /v1/buckets/BUCKET/keys/KEY. To count, POST {"increment":1} to /v1/types/counters/buckets/BUCKET/datatypes/KEY; ` +
		`for a set, POST {"add":"x"} to /v1/types/sets/buckets/BUCKET/datatypes/KEY; ` + BatchAdvice +
		" A bucket also has .../props, .../index and .../changes. All routes are in /v1/openapi.yaml."
)

// methodAdvice returns what a client probably wants who sends the wrong method to this path template below V1Prefix, or "".
func methodAdvice(path string) string {
	if strings.HasSuffix(path, "/buckets") || strings.HasSuffix(path, "/buckets/{bucket}") || strings.HasSuffix(path, "/keys") {
		return "A bucket exists once it has a value. Its values are at /v1/buckets/BUCKET/keys/KEY, its list of keys is at .../keys, " +
			"and its properties are at .../props; " + PrefixAdvice + " DELETE /v1/buckets/BUCKET?confirm=BUCKET deletes all keys.\n"
	}
	return ""
}

// explainNotFound returns the status and message for a canonical path that matches no route. Riak
// features that Cartwheel lacks get 501, because clients would interpret a 404 as an empty result.
// A malformed index query gets 400 for the same reason.
func explainNotFound(path string, v1 bool) (status int, text string) {
	s, root := strings.Split(path[1:], "/"), ""
	if len(s) > 2 && s[0] == "types" {
		s = s[2:]
	}
	if v1 {
		root = V1Prefix
	}
	isBelowBucket := len(s) >= 3 && (s[0] == "buckets" || s[0] == "riak")
	switch {
	case s[0] == "mapred":
		return http.StatusNotImplemented, "MapReduce is not supported; list the keys and read them in batches instead"
	case s[0] == "solr", s[0] == "search":
		return http.StatusNotImplemented, "search is not supported"
	case strings.HasPrefix(s[0], "health"), s[0] == "status", s[0] == "ready":
		return http.StatusNotFound, noSuchResource + "; /readyz says whether this node serves requests, and " + root + "/cluster has the health of the cluster"
	case s[0] == "ring":
		return http.StatusNotFound, noSuchResource + "; " + root + "/cluster/ring has the owners of each partition"
	case s[0] == "version", s[0] == "members", s[0] == "nodes", s[0] == "cluster":
		return http.StatusNotFound, noSuchResource + "; " + root + "/cluster has this node's version and the members of the cluster, and " +
			root + "/openapi.yaml describes all routes"
	case isBelowBucket && s[0] == "buckets" && s[2] == "index":
		return http.StatusBadRequest, "an index query needs one term or two, as in " + root + "/buckets/BUCKET/index/FIELD/TERM and .../FIELD/FROM/TO; " +
			"a term must not be empty, and a slash in a term must be encoded as %2F"
	case isBelowBucket && s[0] == "buckets" && (s[2] == "counters" || s[2] == "datatypes"):
		return http.StatusNotFound, noSuchResource + "; data types are at " + root + "/types/TYPE/buckets/BUCKET/datatypes/KEY, " +
			"where TYPE is counters for a counter, and a slash in a name must be encoded as %2F"
	case isBelowBucket && strings.Count(s[len(s)-1], ",") == 2:
		return http.StatusNotImplemented, "link walking is not supported; links are only stored and returned with their object"
	case v1:
		return http.StatusNotFound, noSuchResource + v1Routes
	case !isBelowBucket:
		return http.StatusNotFound, noSuchResource
	}
	return http.StatusNotFound, noSuchResource + "; objects are at /buckets/BUCKET/keys/KEY, and a slash in a name must be encoded as %2F"
}
