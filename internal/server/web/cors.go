package web

import (
	"net/http"
	"slices"
	"strings"
)

var (
	// exposedHeaders lists the response headers that a page may read. The wildcard covers user
	// metadata and index entries.
	exposedHeaders   = []string{"X-Riak-Vclock, ETag, X-Cartwheel-Receipt, *"}
	exposedV1Headers = []string{"X-Cartwheel-Context, ETag, X-Cartwheel-Receipt, *"}

	// corsHeaders lists the request headers that a page may send, besides X-Riak-* and
	// X-Cartwheel-*. Headers that proxies set must stay out of this list, because the guard trusts
	// X-Forwarded-Host and authentication trusts X-Forwarded-Proto.
	corsHeaders = []string{
		"accept", "accept-language", "authorization", "baggage", "cache-control", "content-encoding", "content-type",
		"idempotency-key", "if-match", "if-modified-since", "if-none-match", "if-range", "if-unmodified-since", "last-event-id", "link",
		"pragma", "range", "traceparent", "tracestate", "x-request-id", "x-requested-with",
	}
)

// isPreflight reports whether r is a CORS preflight request.
func isPreflight(r *http.Request) bool {
	return r.Method == http.MethodOptions && len(r.Header["Access-Control-Request-Method"]) > 0
}

// servePreflight responds to the preflight request of an allowed origin. It needs no token, because browsers send none, so the
// response is the same for every path.
func (c *Context) servePreflight(r *http.Request) {
	if e := c.router.checkOrigin(r); e != nil {
		c.sendErrorAs(false, e)
		return
	}
	c.exceedsConnLimit(r) // The result is ignored. The call only marks a spare connection for closing.
	var allowed []string
	for name := range strings.SplitSeq(strings.Join(r.Header["Access-Control-Request-Headers"], ","), ",") {
		name = strings.ToLower(strings.TrimSpace(name))
		if slices.Contains(corsHeaders, name) || strings.HasPrefix(name, "x-riak-") || strings.HasPrefix(name, "x-cartwheel-") {
			allowed = append(allowed, name)
		}
	}
	h := c.Header()
	h.Set("Access-Control-Allow-Methods", strings.Join(methods[:], ", "))
	if len(allowed) > 0 {
		h.Set("Access-Control-Allow-Headers", strings.Join(allowed, ", "))
	}
	h.Set("Access-Control-Max-Age", "600")
	c.Send(http.StatusNoContent)
}

// addCORS adds the headers that let a page of an allowed origin read the response. It never allows credentials, so a page
// cannot use a password or certificate that the browser has stored.
func (c *Context) addCORS(h http.Header) {
	// Every response needs this header, or a cache could reuse the response for another origin.
	h["Vary"] = append(slices.Clip(h["Vary"]), "Origin")
	if c.origin != "" {
		h["Access-Control-Allow-Origin"] = []string{c.origin}
		h["Access-Control-Expose-Headers"] = exposedHeaders
		if c.V1 {
			h["Access-Control-Expose-Headers"] = exposedV1Headers
		}
	}
}
