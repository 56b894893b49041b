package keyops

import (
	"bytes"
	"strings"

	"cartwheel/internal/data/props"
)

var errUnindexable = reject(UnsupportedEncoding, "this bucket has declared indexes, which cannot read compressed JSON, so nothing was written; "+
	`send the value uncompressed, or send its terms in X-Cartwheel-Index-* headers (X-Riak-Index-* without /v1, "indexes" in a batch)`+"\n")

// IsJSONType reports whether a content type is application/json or has the suffix +json.
func IsJSONType(contentType string) bool {
	media := mediaTypeOf(contentType)
	return media == "application/json" || strings.HasSuffix(media, "+json")
}

func mediaTypeOf(contentType string) string {
	media, _, _ := strings.Cut(contentType, ";")
	return strings.ToLower(strings.TrimSpace(media))
}

// IsMissingValue reports whether a value is empty by mistake, given the content type that its writer has declared, or "".
// curl declares no type or a form unless it is told otherwise, and JSON cannot be blank. Any other type shows intent.
func IsMissingValue(declaredType string, value []byte) bool {
	if len(bytes.TrimSpace(value)) > 0 {
		return false
	}
	if IsJSONType(declaredType) {
		return true
	}

	media := mediaTypeOf(declaredType)
	isDefaultType := media == "" || media == "application/x-www-form-urlencoded"
	return isDefaultType && len(value) == 0
}

// wouldEscapeIndexes reports whether a put has compressed JSON, in which the bucket's declared indexes would find no terms.
// A put that brings its own terms does not rely on those indexes.
func (op *Op) wouldEscapeIndexes() bool {
	isCompressed := false
	for _, p := range op.Meta {
		switch {
		case strings.HasPrefix(p.Name, MetaIndex):
			return false
		case p.Name == MetaCoding:
			isCompressed = !strings.EqualFold(p.Value, "identity")
		}
	}
	return isCompressed && IsJSONType(op.ContentType) && props.Indexes.Get(op.Bucket) != ""
}
