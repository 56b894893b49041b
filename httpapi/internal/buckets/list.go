package buckets

import (
	"context"
	"errors"
	"net/http"
	"strconv"
	"strings"
	"time"

	"cartwheel/internal/data/listing"
	"cartwheel/internal/server/web"
)

const (
	// maxLists bounds the lists under way in one node; more are 503. Each costs the members a
	// scan of all that they have.
	maxLists = 8

	keysTimeout    = 8 * time.Minute // of lists that name none
	bucketsTimeout = 5 * time.Minute
	maxListTimeout = time.Hour // upper bound of the timeout parameter: a slow client may take that long
)

// listRoutes are the lists of keys and buckets, and their counts.
func (g *Group) listRoutes(rt *web.Router) {
	rt.AddTyped(web.Route{Method: http.MethodGet, Path: "/buckets/{bucket}/keys", Handler: g.getKeys,
		Op: web.OpList, Permission: web.ReadBucket, Query: keyListRules})
	rt.AddTyped(web.Route{Method: http.MethodGet, Path: "/buckets", Handler: g.getBuckets,
		Op: web.OpList, Permission: web.ReadType, Query: bucketListRules})
}

// listForm is how names are answered.
type listForm uint8

const (
	listNone   listForm = iota // no list was asked for
	listWhole                  // one object
	listStream                 // one object after the other, as the names come
	listCount                  // their number
)

// listRequest is a list as a client asks for it.
type listRequest struct {
	noun     string // what is listed, the name in queries and answers: "keys" or "buckets"
	form     listForm
	query    listing.Query // without N, and with Limit one above limit
	limit    int           // names in the response, 0 for all
	escaped  bool          // names come percent-encoded
	declined bool          // the client has said keys=false or buckets=false
	noProps  bool          // what old paths put before the keys is not wanted
	props    bool          // the properties come before the keys
	timeout  time.Duration
}

// What a list may be asked for. The last parameter has the name of what is listed, and chooses the form.
const (
	paramTimeout = iota
	paramPrefix
	paramStart
	paramLimit
	paramContinuation
	paramSort
	paramEncoding
	paramProps
	paramForm
	listParams
)

var listParamNames = [listParams]string{"timeout", "prefix", "start", "limit", "continuation", "sort", "encoding", "props", ""}

// parseList reads the raw query of a list of the keys of a bucket, or of buckets if bucket is
// "". problems has one sentence for each malformed parameter; unknown ones are ignored.
func parseList(typ, bucket, raw string) (l listRequest, problems []string) {
	l = listRequest{noun: "keys", timeout: keysTimeout, query: listing.Query{Type: typ, Bucket: bucket}}
	if bucket == "" {
		l.noun, l.timeout = "buckets", bucketsTimeout
	}
	names := listParamNames
	names[paramForm] = l.noun
	var values [listParams]web.Optional[string]
	if !web.QueryValues(raw, names[:], values[:]) {
		return l, []string{web.MalformedQuery}
	}
	complain := func(text string) {
		if text != "" {
			problems = append(problems, text)
		}
	}
	complain(l.setForm(values[paramForm]))
	l.noProps = strings.EqualFold(values[paramProps].Value, "false")
	var timeout web.Optional[time.Duration]
	if v := values[paramTimeout]; v.Set {
		complain(web.SetTimeout(&timeout, v.Value))
		l.timeout = min(timeout.Value, maxListTimeout)
	}
	l.query.Prefix, l.query.Start = values[paramPrefix].Value, values[paramStart].Value
	for _, p := range [...]int{paramPrefix, paramStart} {
		if len(values[p].Value) > web.MaxNameBytes {
			complain(listParamNames[p] + " query parameter is longer than the maximum name length of " + strconv.Itoa(web.MaxNameBytes) + " bytes")
		}
	}
	var sorted web.Optional[bool]
	if v := values[paramSort]; v.Set {
		complain(web.SetBool(&sorted, "sort", v.Value))
	}
	l.query.Sorted = sorted.Value
	complain(l.setEncoding(values[paramEncoding]))
	complain(l.setLimit(values[paramLimit]))
	complain(l.setContinuation(values[paramContinuation]))
	return l, problems
}

// setForm reads keys= or buckets=. Clients that want no list say so with "false", in any case.
func (l *listRequest) setForm(v web.Optional[string]) string {
	switch strings.ToLower(v.Value) {
	case "":
	case "false":
		l.declined = true
	case "true", l.noun: // riak-js asks for keys=keys
		l.form = listWhole
	case "stream":
		l.form = listStream
	case "count":
		l.form = listCount
	default:
		return l.noun + " query parameter must be 'true', 'stream' or 'count'"
	}
	return ""
}

func (l *listRequest) setEncoding(v web.Optional[string]) string {
	if v.Set && v.Value != "url" {
		return "encoding query parameter must be 'url'"
	}
	l.escaped = v.Set
	return ""
}

// setLimit makes a list with a limit a sorted one: only then is there a place where the next
// page begins. One name more is asked for, to know whether there is a next page.
func (l *listRequest) setLimit(v web.Optional[string]) string {
	if !v.Set {
		return ""
	}
	n, err := strconv.ParseInt(v.Value, 10, 32)
	switch {
	case err != nil || n <= 0:
		return "limit query parameter must be a positive integer"
	case l.form == listCount:
		return "limit query parameter cannot be used with " + l.noun + "=count"
	}
	l.limit, l.query.Limit, l.query.Sorted = int(n), int(n)+1, true
	return ""
}

// setContinuation comes after everything that a continuation is checked against.
func (l *listRequest) setContinuation(v web.Optional[string]) string {
	if !v.Set {
		return ""
	}
	if l.form == listCount {
		return "continuation query parameter cannot be used with " + l.noun + "=count"
	}
	last, ok := decodeContinuation(l.query, v.Value)
	if !ok {
		return "continuation query parameter is corrupt or belongs to another list; " +
			"send the continuation from the previous page, with the same prefix"
	}
	l.query.Start, l.query.Sorted = max(l.query.Start, last+"\x00"), true
	return ""
}

// getKeys answers GET of the keys of a bucket.
func (g *Group) getKeys(c *web.Context, r *http.Request) *web.Error {
	l, e := g.listRequest(c, r)
	if e != nil {
		return e
	}
	if l.form == listNone {
		warnNoList(c, &l)
		c.JSON(http.StatusOK, struct{}{})
		return nil
	}
	return g.list(c, r, l)
}

// getBuckets answers GET of the buckets of a type.
func (g *Group) getBuckets(c *web.Context, r *http.Request) *web.Error {
	l, e := g.listRequest(c, r)
	if e != nil {
		return e
	}
	if l.form == listNone {
		warnNoList(c, &l)
		c.JSON(http.StatusOK, map[string][]string{l.noun: {}})
		return nil
	}
	return g.list(c, r, l)
}

// listRequest reads path and query of a list.
func (g *Group) listRequest(c *web.Context, r *http.Request) (listRequest, *web.Error) {
	key, e := web.PathKey(c)
	if e != nil {
		return listRequest{}, e
	}
	l, problems := parseList(key.Type, key.Bucket, r.URL.RawQuery)
	if problems != nil {
		return l, web.BadRequest(web.BadParameter, web.JoinProblems(problems))
	}
	return l, g.router.CheckType(key)
}

// list answers with names. A HEAD request gets the header of a list and causes no scan.
func (g *Group) list(c *web.Context, r *http.Request, l listRequest) *web.Error {
	c.Header()["Content-Type"] = []string{"application/json"}
	if c.Head {
		c.WriteHeader(http.StatusOK)
		return nil
	}
	if g.cfg.Lister == nil {
		return failedList(c, listing.ErrNoRing)
	}
	select {
	case g.lists <- struct{}{}:
		defer func() { <-g.lists }()
	default:
		return web.TryLater(web.Overloaded, "this node is already running its maximum of "+strconv.Itoa(maxLists)+" lists; try again later")
	}
	ctx, cancel := context.WithTimeout(r.Context(), l.timeout)
	defer cancel()
	switch l.form {
	case listCount:
		return g.listCount(ctx, c, l)
	case listStream:
		return g.listStream(ctx, c, l)
	}
	return g.listWhole(ctx, c, l)
}

func (g *Group) listCount(ctx context.Context, c *web.Context, l listRequest) *web.Error {
	n, err := g.visibleCount(c, ctx, l.query)
	if err != nil {
		return failedList(c, err)
	}
	c.ExtendWriteDeadline()
	c.JSON(http.StatusOK, map[string]int64{"count": n})
	return nil
}

// listFailure is the answer to an error of the lister.
func listFailure(err error) *web.Error {
	if incomplete, ok := errors.AsType[*listing.IncompleteError](err); ok {
		return web.TryLater(web.Unavailable, incomplete.Error())
	}
	switch {
	case errors.Is(err, context.DeadlineExceeded):
		return &web.Error{Status: http.StatusServiceUnavailable, Text: "timeout"} // the original's word
	case errors.Is(err, context.Canceled):
		return &web.Error{Status: web.StatusClientClosed, Text: "the client closed the connection"}
	case errors.Is(err, listing.ErrNoRing):
		return web.NotReady()
	case errors.Is(err, listing.ErrClosed):
		return web.TryLater(web.Unavailable, "the node is shutting down")
	}
	return web.TryLater(web.Unavailable, err.Error())
}

// failedList is the answer to an error of the lister when nothing of the list was sent yet.
func failedList(c *web.Context, err error) *web.Error {
	c.ExtendWriteDeadline()
	return listFailure(err)
}

// warnNoList warns that a request lists nothing because it lacks keys=true or buckets=true.
func warnNoList(c *web.Context, l *listRequest) {
	if !l.declined {
		c.Warn("No " + l.noun + " were listed; add " + l.noun + "=true to the query to list them.")
	}
}
