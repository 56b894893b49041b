package httpapi

import (
	"context"
	"errors"
	"net/http"
	"strconv"
	"strings"
	"time"

	"cartwheel/internal/data/listing"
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
func (a *API) listRoutes(r *routes) {
	r.addTyped(http.MethodGet, "/buckets/{bucket}/keys", opList, readBucket, a.getKeys)
	r.addTyped(http.MethodGet, "/buckets", opList, readType, a.getBuckets)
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
	var values [listParams]optional[string]
	if !queryValues(raw, names[:], values[:]) {
		return l, []string{malformedQuery}
	}
	complain := func(text string) {
		if text != "" {
			problems = append(problems, text)
		}
	}
	complain(l.setForm(values[paramForm]))
	l.noProps = strings.EqualFold(values[paramProps].value, "false")
	var timeout optional[time.Duration]
	if v := values[paramTimeout]; v.set {
		complain(setTimeout(&timeout, v.value))
		l.timeout = min(timeout.value, maxListTimeout)
	}
	l.query.Prefix, l.query.Start = values[paramPrefix].value, values[paramStart].value
	for _, p := range [...]int{paramPrefix, paramStart} {
		if len(values[p].value) > maxNameBytes {
			complain(listParamNames[p] + " query parameter is longer than the maximum name length of " + strconv.Itoa(maxNameBytes) + " bytes")
		}
	}
	var sorted optional[bool]
	if v := values[paramSort]; v.set {
		complain(setBool(&sorted, "sort", v.value))
	}
	l.query.Sorted = sorted.value
	complain(l.setEncoding(values[paramEncoding]))
	complain(l.setLimit(values[paramLimit]))
	complain(l.setContinuation(values[paramContinuation]))
	return l, problems
}

// setForm reads keys= or buckets=. Clients that want no list say so with "false", in any case.
func (l *listRequest) setForm(v optional[string]) string {
	switch strings.ToLower(v.value) {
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

func (l *listRequest) setEncoding(v optional[string]) string {
	if v.set && v.value != "url" {
		return "encoding query parameter must be 'url'"
	}
	l.escaped = v.set
	return ""
}

// setLimit makes a list with a limit a sorted one: only then is there a place where the next
// page begins. One name more is asked for, to know whether there is a next page.
func (l *listRequest) setLimit(v optional[string]) string {
	if !v.set {
		return ""
	}
	n, err := strconv.ParseInt(v.value, 10, 32)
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
func (l *listRequest) setContinuation(v optional[string]) string {
	if !v.set {
		return ""
	}
	if l.form == listCount {
		return "continuation query parameter cannot be used with " + l.noun + "=count"
	}
	last, ok := decodeContinuation(l.query, v.value)
	if !ok {
		return "continuation query parameter is corrupt or belongs to another list; " +
			"send the continuation from the previous page, with the same prefix"
	}
	l.query.Start, l.query.Sorted = max(l.query.Start, last+"\x00"), true
	return ""
}

// getKeys answers GET of the keys of a bucket.
func (a *API) getKeys(x *exchange, r *http.Request) *failure {
	l, f := a.listRequest(x, r)
	if f != nil {
		return f
	}
	if l.form == listNone {
		x.warnNoList(&l)
		x.json(http.StatusOK, struct{}{})
		return nil
	}
	return a.list(x, r, l)
}

// getBuckets answers GET of the buckets of a type.
func (a *API) getBuckets(x *exchange, r *http.Request) *failure {
	l, f := a.listRequest(x, r)
	if f != nil {
		return f
	}
	if l.form == listNone {
		x.warnNoList(&l)
		x.json(http.StatusOK, map[string][]string{l.noun: {}})
		return nil
	}
	return a.list(x, r, l)
}

// listRequest reads path and query of a list.
func (a *API) listRequest(x *exchange, r *http.Request) (listRequest, *failure) {
	key, f := pathKey(x)
	if f != nil {
		return listRequest{}, f
	}
	l, problems := parseList(key.Type, key.Bucket, r.URL.RawQuery)
	if problems != nil {
		return l, bad(badParameter, inOneLine(problems))
	}
	return l, a.checkType(key)
}

// list answers with names. A HEAD request gets the header of a list and causes no scan.
func (a *API) list(x *exchange, r *http.Request, l listRequest) *failure {
	x.Header()["Content-Type"] = []string{"application/json"}
	if x.head {
		x.WriteHeader(http.StatusOK)
		return nil
	}
	if a.cfg.Lister == nil {
		return x.failedList(listing.ErrNoRing)
	}
	select {
	case a.lists <- struct{}{}:
		defer func() { <-a.lists }()
	default:
		return later(overloaded, "this node is already running its maximum of "+strconv.Itoa(maxLists)+" lists; try again later")
	}
	ctx, cancel := context.WithTimeout(r.Context(), l.timeout)
	defer cancel()
	switch l.form {
	case listCount:
		return a.listCount(ctx, x, l)
	case listStream:
		return a.listStream(ctx, x, l)
	}
	return a.listWhole(ctx, x, l)
}

func (a *API) listCount(ctx context.Context, x *exchange, l listRequest) *failure {
	n, err := x.visibleCount(ctx, l.query)
	if err != nil {
		return x.failedList(err)
	}
	x.moreTime()
	x.json(http.StatusOK, map[string]int64{"count": n})
	return nil
}

// listFailure is the answer to an error of the lister.
func listFailure(err error) *failure {
	if incomplete, ok := errors.AsType[*listing.IncompleteError](err); ok {
		return later(unavailable, incomplete.Error())
	}
	switch {
	case errors.Is(err, context.DeadlineExceeded):
		return &failure{status: http.StatusServiceUnavailable, text: "timeout"} // the original's word
	case errors.Is(err, context.Canceled):
		return &failure{status: statusClientGone, text: "the client closed the connection"}
	case errors.Is(err, listing.ErrNoRing):
		return notReady()
	case errors.Is(err, listing.ErrClosed):
		return later(unavailable, "the node is shutting down")
	}
	return later(unavailable, err.Error())
}

// failedList is the answer to an error of the lister when nothing of the list was sent yet.
func (x *exchange) failedList(err error) *failure {
	x.moreTime()
	return listFailure(err)
}
