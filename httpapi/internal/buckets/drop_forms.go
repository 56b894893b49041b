package buckets

import (
	"errors"
	"fmt"
	"net/http"
	"net/url"

	"cartwheel/internal/server/web"
)

// A drop has two forms. DELETE of a bucket deletes all keys if its prefix gets lost, for example in a shell. DELETE of the
// bucket's "keys" cannot do that, so it is the form that the manual and the messages teach.

// maxDropBodyBytes limits the body that a drop searches for misplaced parameters.
const maxDropBodyBytes = web.UncountedBytes

// dropBucket serves DELETE of a bucket. It ignores a body, as earlier releases do, unless the client seems to select other keys there.
func (g *Group) dropBucket(c *web.Context, r *http.Request) *web.Error {
	body, e := readDropBody(c, r)
	if e != nil {
		return e
	}
	if bodyNarrowsDrop(body, web.HeaderValue(r.Header, "Content-Type"), r.URL.Query()) {
		return dropBodyError()
	}

	if len(body) > 0 {
		c.Warn("The body of a drop is ignored.")
	}
	return g.serveDrop(c, r)
}

// dropPrefix serves DELETE of a bucket's "keys", which needs a prefix that has only one reading.
func (g *Group) dropPrefix(c *web.Context, r *http.Request) *web.Error {
	body, e := readDropBody(c, r)
	if e != nil {
		return e
	}
	if len(body) > 0 {
		return dropBodyError()
	}

	query, err := url.ParseQuery(r.URL.RawQuery)
	switch {
	case err != nil:
		return web.BadRequest(web.BadParameter, web.MalformedQuery)
	case !hasValidPrefix(query):
		return web.BadRequest(web.BadParameter, fmt.Sprintf("nothing was deleted, because this request needs one prefix of 1 to %d bytes; "+
			"%s In a shell, put quotes around the URL, and check that no variable is empty.", web.MaxNameBytes, web.PrefixAdvice))
	case c.HasRawPlus(r, "prefix"):
		return web.BadRequest(web.BadParameter, "nothing was deleted, because a plus sign in the prefix is ambiguous; "+
			"write %2B for a plus sign, or %20 for a space, which curl's --data-urlencode and other form encoders turn into a plus sign")
	case !query.Has("confirm"):
		return web.BadRequest(web.BadParameter, "nothing was deleted, because the confirm query parameter is missing; "+
			web.PrefixAdvice+" In a shell, put quotes around the URL, and write a # in the prefix as %23.")
	}

	return g.serveDrop(c, r)
}

// hasValidPrefix reports whether the query has exactly one prefix. An empty prefix is invalid, because it is probably an
// unset variable, and would select the whole bucket.
func hasValidPrefix(query url.Values) bool {
	prefixes := query["prefix"]
	return len(prefixes) == 1 && prefixes[0] != "" && len(prefixes[0]) <= web.MaxNameBytes
}

// readDropBody returns the body of a drop. It refuses a body that is too long to be searched.
func readDropBody(c *web.Context, r *http.Request) ([]byte, *web.Error) {
	body, err := web.ReadBody(c, r, maxDropBodyBytes)
	if _, tooLong := errors.AsType[*http.MaxBytesError](err); tooLong {
		return nil, dropBodyError()
	}
	if err != nil {
		return nil, c.BodyError(err)
	}
	return body, nil
}

func dropBodyError() *web.Error {
	return web.BadRequest(web.BadBody, "nothing was deleted, because a drop takes its parameters from the URL and not from the body "+
		"(with curl, add -G); "+web.PrefixAdvice)
}
