package indexes

import (
	"encoding/binary"

	"cartwheel/httpapi/internal/buckets"
	"cartwheel/internal/data/index"
)

// A continuation holds the id of an index, followed by the position of the last hit. The id is absent for $key and $bucket,
// and in the continuations that version 0.6 issues and accepts. The two forms have different scopes.
const (
	formWithID, formWithoutID = "index id", "index"
	idBytes                   = 8
)

// encodeContinuation returns the continuation of a page that ends at the position last. id may be 0.
func (q *request) encodeContinuation(id index.ID, last string) string {
	form := formWithoutID
	if id != 0 {
		form, last = formWithID, string(binary.BigEndian.AppendUint64(nil, uint64(id)))+last
	}
	return buckets.EncodeContinuation(last, form, q.Type, q.Bucket, q.Field)
}

// setContinuation makes the query resume at a continuation, and reports whether the continuation is valid.
func (q *request) setContinuation(text string) (ok bool) {
	if last, ok := buckets.DecodeContinuation(text, formWithID, q.Type, q.Bucket, q.Field); ok && len(last) > idBytes {
		q.Index, q.After = index.ID(binary.BigEndian.Uint64([]byte(last))), last[idBytes:]
		return true
	}
	q.After, ok = buckets.DecodeContinuation(text, formWithoutID, q.Type, q.Bucket, q.Field)
	return ok
}
