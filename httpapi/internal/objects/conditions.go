package objects

import (
	"cmp"
	"net/http"
	"slices"
	"strings"
	"time"

	"cartwheel/internal/server/web"
	"cartwheel/vclock"
)

// validators are what conditional headers are compared with. The zero value is a missing or
// deleted object.
type validators struct {
	exists   bool
	etag     string   // quoted
	others   []string // tags under which the same version is shown in other forms; only for writes
	sent     string   // the tag of the form in which a read would be answered, see gzipTag; "" for etag itself
	modified time.Time
	context  string // as the client gets it; also of a deleted object
}

// conditional reports whether a write carries a condition, so that the object must be read
// first.
func conditional(method string, h http.Header) bool {
	return len(h["If-Match"]) > 0 || len(h["If-None-Match"]) > 0 || len(h["If-Unmodified-Since"]) > 0 ||
		method == http.MethodPut && len(h["X-Riak-If-Not-Modified"]) > 0
}

// Conditions follow RFC 9110, 13.1: If-Match compares strongly, so that a weak tag never matches, If-None-Match weakly,
// and If-Unmodified-Since is not looked at beside If-Match. Proxies that compress make tags weak.

// readStatus returns 412, 304, or 0 when nothing speaks against answering a read of an
// object that exists.
func readStatus(h http.Header, v validators, now func() time.Time) int {
	if tags := web.HeaderValue(h, "If-Match"); tags != "" {
		if !listed(tags, v.etag) {
			return http.StatusPreconditionFailed
		}
	} else if since, ok := httpTime(h, "If-Unmodified-Since"); ok && v.modified.After(since) {
		return http.StatusPreconditionFailed
	}
	if tags := weakly(web.HeaderValue(h, "If-None-Match")); tags != "" {
		// A client that has the other form of the value has something else than it asks for now.
		if listedExactly(tags, cmp.Or(v.sent, v.etag)) {
			return http.StatusNotModified
		}
		return 0 // RFC 9110: If-Modified-Since is not looked at beside it
	}
	if since, ok := httpTime(h, "If-Modified-Since"); ok && !since.After(now()) && !v.modified.After(since) {
		return http.StatusNotModified
	}
	return 0
}

// writeStatus returns 412, 409, 404, or 0 when nothing speaks against a write.
func writeStatus(r *http.Request, v validators) int {
	h := r.Header
	// An empty guard, as an unset variable makes it, matches nothing.
	if len(h["If-Match"]) > 0 {
		if !v.exists || !v.named(web.HeaderValue(h, "If-Match")) {
			return http.StatusPreconditionFailed
		}
	} else if since, ok := httpTime(h, "If-Unmodified-Since"); ok {
		if v.exists && v.modified.After(since) {
			return http.StatusPreconditionFailed
		}
		if !v.exists && r.Method == http.MethodDelete {
			return http.StatusNotFound
		}
	}
	if tags := weakly(web.HeaderValue(h, "If-None-Match")); tags != "" && v.exists && v.named(tags) {
		return http.StatusPreconditionFailed
	}
	if r.Method != http.MethodPut {
		return 0
	}
	if len(h["X-Riak-If-Not-Modified"]) > 0 &&
		!(v.exists && vclock.PlainContext(web.HeaderValue(h, "X-Riak-If-Not-Modified")) == vclock.PlainContext(v.context)) {
		return http.StatusConflict
	}
	return 0
}

// named reports whether a list of entity tags names the object as it is, in whatever form its reader
// asked for: a write replaces the version, not the form.
func (v *validators) named(tags string) bool {
	return listed(tags, v.etag) || slices.ContainsFunc(v.others, func(tag string) bool { return listed(tags, tag) })
}

// writeContext returns the context of a write whose conditions hold, which is what it replaces or
// deletes. context is the client's own, found that of the object that the conditions were
// compared with: anything newer stays.
//
// A version that a condition names has been read by its client, whatever else it sends. A date
// names none, as two writes may share its second: a put that has only that stays blind.
func writeContext(method string, h http.Header, context, found vclock.Clock) vclock.Clock {
	match := web.HeaderValue(h, "If-Match")
	switch {
	case match != "" && !strings.Contains(match, "*"):
		return context.Join(found)
	case len(context) > 0:
		return context
	case match != "", method == http.MethodDelete:
		return found // whatever there is
	case method == http.MethodPut && web.HeaderValue(h, "X-Riak-If-Not-Modified") != "":
		return found
	case strings.Contains(web.HeaderValue(h, "If-None-Match"), "*"):
		return found // a tombstone
	}
	return nil
}

// listed reports whether a list of entity tags names etag, in whatever form the value was
// sent, or is "*". Tags are compared to the letter, and none of ours has a comma in it.
func listed(tags, etag string) bool {
	for tag := range strings.SplitSeq(tags, ",") {
		if tag = strings.TrimSpace(tag); tag == etag || tag == "*" || isGzipTag(tag, etag) {
			return true
		}
	}
	return false
}

// weakly returns a list of entity tags as if none were weak.
func weakly(tags string) string {
	if !strings.Contains(tags, "W/") {
		return tags
	}
	list := strings.Split(tags, ",")
	for i := range list {
		list[i] = strings.TrimPrefix(strings.TrimSpace(list[i]), "W/")
	}
	return strings.Join(list, ",")
}

// listedExactly is listed for one form.
func listedExactly(tags, etag string) bool {
	for tag := range strings.SplitSeq(tags, ",") {
		if tag = strings.TrimSpace(tag); tag == etag || tag == "*" {
			return true
		}
	}
	return false
}

// httpTime returns a date header. One that cannot be read counts as not there.
func httpTime(h http.Header, name string) (t time.Time, ok bool) {
	v := web.HeaderValue(h, name)
	if v == "" {
		return time.Time{}, false
	}
	t, err := http.ParseTime(v)
	return t, err == nil
}
