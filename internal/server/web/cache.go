package web

import (
	"net/http"
	"slices"
	"strings"

	"cartwheel/internal/server/auth"
)

var (
	// noCache makes a cache revalidate a response before each reuse. Without this header, a browser
	// or proxy may guess how long a response stays fresh (RFC 9111, section 4.2.2).
	noCache = []string{"no-cache"}
	// privateNoCache also forbids a shared cache to store the response. Authorization in the request
	// is not enough: nginx ignores that header, and a client certificate needs none.
	privateNoCache = []string{"private, no-cache"}
)

// AllowCaching declares that the response to r is a plain value, its siblings or its absence. On
// the Riak-compatible paths of a node without authentication, such a response has no Cache-Control,
// so that a proxy can cache it on purpose.
//
// It has no effect if the query has the parameter "_", with which clients make a URL unique. No client
// requests that URL again, so the response would only fill the cache.
func (c *Context) AllowCaching(r *http.Request) {
	query := r.URL.RawQuery
	isUnique := strings.HasPrefix(query, "_=") || strings.Contains(query, "&_=")
	c.allowsCaching = !isUnique
}

// addCacheControl keeps caches from reusing a response, unless the handler has set its own
// Cache-Control or the response concerns a plain value, as AllowCaching describes.
func (c *Context) addCacheControl(h http.Header) {
	// The mode Observe counts too, because a cached response would outlast the switch to Require.
	checksTokens := c.caller.policy != nil && c.caller.policy.Mode != auth.Off
	concernsValue := c.allowsCaching || c.Op == OpPut || c.Op == OpDelete
	isFailure := c.status >= http.StatusBadRequest && c.status != http.StatusNotFound

	switch {
	case len(h["Cache-Control"]) > 0:
	case checksTokens:
		h["Cache-Control"] = privateNoCache
	case c.V1 || !concernsValue || isFailure:
		h["Cache-Control"] = noCache
	}
}

// varyOfValue is the result of varyBySession for a single value, which saves most reads an allocation.
var varyOfValue = []string{"Accept-Encoding", "Accept-Encoding, " + SessionHeader}

// varyBySession keeps a cache from reusing a response for a read in a session, whose token may be
// newer than that response. It must run after Cache-Control and all other lines of Vary are set.
//
// The new line repeats the earlier ones, because nginx before 1.23 obeys only the last line. HAProxy
// caches no response with that line, which is why it needs a setting.
func (c *Context) varyBySession(h http.Header) {
	isReusable := c.allowsCaching && len(h["Cache-Control"]) == 0
	if !isReusable || !c.router.cfg.VarySession {
		return
	}

	lines := slices.Clip(h["Vary"])
	if slices.Equal(lines, varyOfValue[:1]) {
		h["Vary"] = varyOfValue
		return
	}

	all := strings.Join(append(lines, SessionHeader), ", ")
	h["Vary"] = append(lines, all)
}
