package objects

import (
	"cmp"
	"net/http"
	"slices"
	"strings"
	"time"

	"cartwheel/internal/data/keyops"
	"cartwheel/internal/server/web"
	"cartwheel/vclock"
)

// validators holds the attributes of an object with which conditional headers are compared. exists
// is false for a missing or deleted object.
type validators struct {
	exists        bool
	etag          string   // with quotes
	resolvedETags []string // the ETags of the same siblings when they are merged; only for writes
	gzipETag      string   // the ETag of the response if it is compressed, and otherwise ""
	isRange       bool     // the read asks for a part of the stored bytes
	modified      time.Time
	needsETag     bool   // If-Modified-Since never causes a 304
	context       string // the encoded context, which a deleted object has too
}

// isConditional reports whether a write has conditional headers, which require a read before the
// write.
func isConditional(method string, h http.Header) bool {
	return len(h["If-Match"]) > 0 || len(h["If-None-Match"]) > 0 || len(h["If-Unmodified-Since"]) > 0 ||
		method == http.MethodPut && len(h["X-Riak-If-Not-Modified"]) > 0
}

// CheckConditions implements [keyops.Source]. Only single requests to Riak's paths have conditions on ordinary keys.
func (q *Request) CheckConditions(current keyops.View) (vclock.Clock, error) {
	v := validators{exists: current.Exists(), context: current.Context}
	if v.exists {
		v.etag, v.resolvedETags = current.ETag(), current.ResolvedTags()
		v.modified = current.LastModified()
	}
	switch status := checkWriteConditions(q.r, v); status {
	case 0:
		return effectiveContext(q.r.Method, q.header, q.Context, current.Object.Context()), nil
	case http.StatusNotFound:
		return nil, keyops.ErrNotFound
	default:
		return nil, &web.Error{Status: status, Code: "precondition_failed", Text: conditionFailed}
	}
}

// Conditions follow RFC 9110, section 13.1. If-Match uses strong comparison, so a weak ETag never
// matches. If-None-Match uses weak comparison, which matters because compressing proxies make ETags
// weak. If-Unmodified-Since is ignored if If-Match is present.

// checkReadConditions evaluates the conditional headers of a read of an existing object. It returns
// 412 or 304, or 0 if the read should proceed.
func checkReadConditions(h http.Header, v validators, now func() time.Time) int {
	if len(h["If-Match"]) > 0 { // An empty If-Match matches nothing, as in a write.
		if !v.matchesForRead(web.HeaderValue(h, "If-Match")) {
			return http.StatusPreconditionFailed
		}
	} else if since, ok := parseDateHeader(h, "If-Unmodified-Since"); ok && v.modified.After(since) {
		return http.StatusPreconditionFailed
	}
	if tags := stripWeakPrefixes(web.HeaderValue(h, "If-None-Match")); tags != "" {
		// The ETag must match exactly, because a cached value in the other encoding is not what the
		// client requests now.
		if containsExactETag(tags, cmp.Or(v.gzipETag, v.etag)) {
			return http.StatusNotModified
		}
		return 0 // If-Modified-Since is ignored if If-None-Match is present.
	}
	if v.needsETag {
		return 0 // A newer value can have the same date, or an earlier one if it has reached the replicas late.
	}
	if since, ok := parseDateHeader(h, "If-Modified-Since"); ok && !since.After(now()) && !v.modified.After(since) {
		return http.StatusNotModified
	}
	return 0
}

// matchesForRead reports whether a list of ETags satisfies the If-Match of a read. A range needs the
// exact ETag, because stored bytes cannot continue a compressed download.
func (v *validators) matchesForRead(tags string) bool {
	if v.isRange {
		return containsExactETag(tags, v.etag)
	}
	return containsETag(tags, v.etag)
}

// checkWriteConditions evaluates the conditional headers of a write. It returns 412, 409 or 404, or
// 0 if the write should proceed.
func checkWriteConditions(r *http.Request, v validators) int {
	h := r.Header
	// An empty If-Match, which an unset variable in a script produces, matches nothing.
	if len(h["If-Match"]) > 0 {
		if !v.exists || !v.matchesAnyForm(web.HeaderValue(h, "If-Match")) {
			return http.StatusPreconditionFailed
		}
	} else if since, ok := parseDateHeader(h, "If-Unmodified-Since"); ok {
		if v.exists && v.modified.After(since) {
			return http.StatusPreconditionFailed
		}
		if !v.exists && r.Method == http.MethodDelete {
			return http.StatusNotFound
		}
	}
	if tags := stripWeakPrefixes(web.HeaderValue(h, "If-None-Match")); tags != "" && v.exists && v.matchesAnyForm(tags) {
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

// matchesAnyForm reports whether a list of ETags matches the object's current version. The ETags of
// the compressed and merged representations match too, because a write replaces the version
// regardless of how it was read.
func (v *validators) matchesAnyForm(tags string) bool {
	return containsETag(tags, v.etag) || slices.ContainsFunc(v.resolvedETags, func(tag string) bool { return containsETag(tags, tag) })
}

// effectiveContext returns the context for a write whose conditions hold, which determines the
// values that it replaces. context is what the client sent, and current belongs to the object that
// the conditions were checked against. Values written since that check survive as siblings.
//
// A client whose condition names a version has read that version, so the write replaces it. A date
// does not identify a version, because two writes can share a second, so a put with only a date
// remains a blind write.
func effectiveContext(method string, h http.Header, context, current vclock.Clock) vclock.Clock {
	match := web.HeaderValue(h, "If-Match")
	switch {
	case match != "" && !strings.Contains(match, "*"):
		return context.Join(current)
	case len(context) > 0:
		return context
	case match != "":
		return current // This replaces all current values.
	case method == http.MethodPut && web.HeaderValue(h, "X-Riak-If-Not-Modified") != "":
		return current
	case strings.Contains(web.HeaderValue(h, "If-None-Match"), "*"):
		return current // This replaces the tombstone, if there is one.
	}
	return nil
}

// containsETag reports whether a comma-separated list contains "*", etag, or the gzip variant of
// etag. Splitting at commas is safe, because Cartwheel's ETags contain none.
func containsETag(tags, etag string) bool {
	for tag := range strings.SplitSeq(tags, ",") {
		if tag = strings.TrimSpace(tag); tag == etag || tag == "*" || isGzipTag(tag, etag) {
			return true
		}
	}
	return false
}

// stripWeakPrefixes removes the prefix "W/" from each ETag in a comma-separated list.
func stripWeakPrefixes(tags string) string {
	if !strings.Contains(tags, "W/") {
		return tags
	}
	list := strings.Split(tags, ",")
	for i := range list {
		list[i] = strings.TrimPrefix(strings.TrimSpace(list[i]), "W/")
	}
	return strings.Join(list, ",")
}

// containsExactETag reports whether a comma-separated list contains "*" or exactly etag.
func containsExactETag(tags, etag string) bool {
	for tag := range strings.SplitSeq(tags, ",") {
		if tag = strings.TrimSpace(tag); tag == etag || tag == "*" {
			return true
		}
	}
	return false
}

// parseDateHeader returns the time in the named header. ok is false if the header is missing or
// malformed.
func parseDateHeader(h http.Header, name string) (t time.Time, ok bool) {
	v := web.HeaderValue(h, name)
	if v == "" {
		return time.Time{}, false
	}
	t, err := http.ParseTime(v)
	return t, err == nil
}
