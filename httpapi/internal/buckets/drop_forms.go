package buckets

import (
	"fmt"
	"net/http"
	"net/url"

	"cartwheel/internal/server/web"
)

// A drop has two forms. DELETE of a bucket deletes all keys if its prefix gets lost, for example in a shell. DELETE of the
// bucket's "keys" cannot do that, so it is the form that the manual and the messages teach.

// dropBucket serves DELETE of a bucket.
func (g *Group) dropBucket(c *web.Context, r *http.Request) *web.Error {
	if e := checkDropBody(c, r); e != nil {
		return e
	}
	if c.V1 && c.HasRawPlus(r, "prefix") { // On the other paths, the Go client sends a space as a plus sign.
		return ambiguousPlusError()
	}
	return g.serveDrop(c, r)
}

// dropPrefix serves DELETE of a bucket's "keys", which needs a prefix that has only one reading.
func (g *Group) dropPrefix(c *web.Context, r *http.Request) *web.Error {
	if e := checkDropBody(c, r); e != nil {
		return e
	}

	query, err := url.ParseQuery(r.URL.RawQuery)
	switch {
	case err != nil:
		return web.BadRequest(web.BadParameter, web.MalformedQuery)
	case !hasValidPrefix(query):
		return web.BadRequest(web.BadParameter, fmt.Sprintf("nothing was deleted, because this request needs one prefix of 1 to %d bytes; "+
			"%s In a shell, put quotes around the URL, and check that no variable is empty.", web.MaxNameBytes, web.PrefixAdvice))
	case c.HasRawPlus(r, "prefix"):
		return ambiguousPlusError()
	case !query.Has("confirm"):
		return web.BadRequest(web.BadParameter, "nothing was deleted, because the confirm query parameter is missing; "+
			web.PrefixAdvice+" In a shell, put quotes around the URL, and write a # in the prefix as %23.")
	}

	return g.serveDrop(c, r)
}

func ambiguousPlusError() *web.Error {
	return web.BadRequest(web.BadParameter, "nothing was deleted, because a plus sign in the prefix is ambiguous; "+
		"write %2B for a plus sign, or %20 for a space, which curl's --data-urlencode and other form encoders turn into a plus sign")
}

// checkDropID refuses a drop that has an id, but no cutoff that would make its retries harmless.
func checkDropID(r *http.Request) *web.Error {
	hasID := r.Header.Get("Idempotency-Key") != "" || r.Header.Get("X-Cartwheel-Request-Id") != ""
	if !hasID || r.URL.Query().Has("before") {
		return nil
	}
	return web.BadRequest(web.BadParameter, "nothing was deleted, because a drop cannot recognize a retry by the id that you or a proxy sent; "+
		"add the parameter before, with the same time in every attempt, so that a retry keeps the keys written since then")
}

// hasValidPrefix reports whether the query has exactly one prefix. An empty prefix is invalid, because it is probably an
// unset variable, and would select the whole bucket.
func hasValidPrefix(query url.Values) bool {
	prefixes := query["prefix"]
	return len(prefixes) == 1 && prefixes[0] != "" && len(prefixes[0]) <= web.MaxNameBytes
}

// checkDropBody refuses a drop with a body, because its client may have tried to select keys there.
func checkDropBody(c *web.Context, r *http.Request) *web.Error {
	return web.RejectBody(c, r, "nothing was deleted, because a drop takes its parameters from the URL and not from the body "+
		"(with curl, add -G); "+web.PrefixAdvice)
}
