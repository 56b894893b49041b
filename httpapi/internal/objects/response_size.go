package objects

import (
	"net/http"

	"cartwheel/internal/base/valuesize"
	"cartwheel/internal/data/keyops"
	"cartwheel/internal/model/crdt"
	"cartwheel/internal/server/web"
)

// A read needs memory for its whole object, but a response without the value, or with a short range
// of it, needs that memory only briefly. Such a read does not queue behind the downloads. This file
// predicts the response while the read can still drop its object and wait.

// maxCopiedRange is the length of the longest range that is copied out of its object.
const maxCopiedRange = valuesize.DefaultLimit

// mayBeLookup reports whether the response may be much shorter than the object, which is unknown.
func (q *Request) mayBeLookup() bool {
	switch {
	case q.Action.IsWrite():
		return !q.ReturnBody
	case q.c == nil:
		return false
	}

	for _, name := range [...]string{"Range", "If-None-Match", "If-Modified-Since", "If-Match", "If-Unmodified-Since"} {
		if len(q.header[name]) > 0 {
			return true
		}
	}
	return q.c.Head
}

// responseBytes returns how many bytes of the result stay in memory while the client receives the
// response to a read.
func (q *Request) responseBytes() int64 {
	v := &q.Result.View
	whole := v.Object.ValueBytes()
	switch {
	case whole <= web.UncountedBytes || q.c == nil:
		return whole
	case q.c.Head:
		return 0
	case q.Action != keyops.Get || q.Bucket.DataType != crdt.None:
		return whole
	case !v.Exists(): // The values have expired.
		return 0
	case len(v.Visible) > 1 || q.params.vtag.Set || !q.mayBeLookup():
		return whole
	}
	return q.singleValueBytes(whole)
}

// singleValueBytes is responseBytes for a GET that has found one value in an object of whole bytes.
func (q *Request) singleValueBytes(whole int64) int64 {
	v, h := &q.Result.View, q.header
	if q.Kind != keyops.OrdinaryType {
		h = withQuotedVersions(q.r).Header
	}

	hasRange := asksForRange(q.c, h, v) && !q.c.FormatJSON
	mode, _ := negotiateValue(h, &v.Visible[0])
	isCompressed := mode == gzipAlways || mode == gzipIfIdle && !hasRange

	current := validators{exists: true, etag: v.ETag(), modified: v.LastModified(), needsETag: q.v1}
	current.isRange = hasRange && !isCompressed
	if isCompressed && !q.c.FormatJSON {
		current.gzipETag = gzipTag(current.etag)
	}
	if checkReadConditions(h, current, q.Config.Clock.Now) != 0 {
		return 0
	}

	if current.isRange {
		if selected := selectRange(h, current.etag, len(v.Visible[0].Value)); selected.isShort() {
			return int64(selected.end - selected.start)
		}
	}
	return whole
}

// isShort reports whether the response can be sent without keeping the object.
func (s selection) isShort() bool {
	return s.status != http.StatusOK && s.end-s.start <= maxCopiedRange
}
