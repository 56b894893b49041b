package web

import (
	"net/http"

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

// addCacheControl keeps caches from reusing a response, unless the handler has set its own Cache-Control.
func (c *Context) addCacheControl(h http.Header) {
	// The mode Observe counts too, because a cached response would outlast the switch to Require.
	checksTokens := c.caller.policy != nil && c.caller.policy.Mode != auth.Off

	switch {
	case len(h["Cache-Control"]) > 0:
	case checksTokens:
		h["Cache-Control"] = privateNoCache
	default:
		h["Cache-Control"] = noCache
	}
}
