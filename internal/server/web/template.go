package web

import (
	"net/http"
	"strings"

	"github.com/gorilla/mux"
)

// template is a path such as "/buckets/{bucket}/keys/{key}", split into segments. A segment in
// braces is a variable, which matches any non-empty segment.
type template []string

// newTemplate splits a route's path, which must start with a slash, into its segments.
func newTemplate(path string) template { return strings.Split(path[1:], "/") }

// matchRequest is a mux.MatcherFunc that matches the path of r and stores its variables in m. It
// costs a tenth of the mux's own path matching, which runs two regular expressions.
func (t template) matchRequest(r *http.Request, m *mux.RouteMatch) bool {
	path := r.URL.EscapedPath()
	if !t.matchesPath(path) {
		return false
	}
	if m.Vars == nil {
		m.Vars = make(map[string]string, len(t))
	}
	for _, name := range t {
		var segment string
		segment, path = firstSegment(path)
		if name[0] == '{' {
			m.Vars[name[1:len(name)-1]] = segment
		}
	}
	return true
}

func (t template) matchesPath(path string) bool {
	for _, name := range t {
		var segment string
		if segment, path = firstSegment(path); segment == "" || name[0] != '{' && segment != name {
			return false
		}
	}
	return path == ""
}

func (t template) endsInKey() bool { return t[len(t)-1] == "{key}" }

// cutBeforeKey matches all segments of t except the last, and returns the rest of the path. It ignores empty segments
// before the rest.
func (t template) cutBeforeKey(path string) (rest string, ok bool) {
	for _, name := range t[:len(t)-1] {
		var segment string
		if segment, path, _ = strings.Cut(strings.TrimLeft(path, "/"), "/"); name[0] != '{' && segment != name {
			return "", false
		}
	}
	return path, true
}

// firstSegment splits the leading "/segment" from path. segment is "" if path does not start with a
// slash.
func firstSegment(path string) (segment, rest string) {
	if path == "" || path[0] != '/' {
		return "", path
	}
	if i := strings.IndexByte(path[1:], '/'); i >= 0 {
		return path[1 : i+1], path[i+1:]
	}
	return path[1:], ""
}
