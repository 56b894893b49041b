package httpserver

import (
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
)

// ParseOrigin validates an origin and returns it in the form that browsers send: in lower case, and
// without a default port or a trailing slash.
func ParseOrigin(text string) (string, error) {
	origin := strings.TrimSuffix(strings.ToLower(strings.TrimSpace(text)), "/")
	u, err := url.Parse(origin)
	switch {
	case strings.Contains(origin, "*"):
		return "", fmt.Errorf("%q: wildcards are not supported; list each origin, such as https://shop.example", text)
	case err != nil || u.Hostname() == "" || origin != u.Scheme+"://"+u.Host || strings.HasSuffix(origin, ":") ||
		strings.ContainsFunc(origin, func(r rune) bool { return r > '~' }):
		return "", fmt.Errorf("%q: use a scheme, an ASCII host name and an optional port, such as https://shop.example or http://localhost:5173", text)
	case u.Scheme == "http":
		return strings.TrimSuffix(origin, ":80"), nil
	case u.Scheme == "https":
		return strings.TrimSuffix(origin, ":443"), nil
	}
	return origin, nil // For example, this is the origin of a browser extension.
}

// CORSOrigin returns the request's origin if it is one of CORSOrigins, and otherwise "".
func (g *Guard) CORSOrigin(r *http.Request) string {
	if len(g.CORSOrigins) == 0 {
		return ""
	}
	if page := requestOrigin(r); slices.Contains(g.CORSOrigins, page) {
		return page
	}
	return ""
}
