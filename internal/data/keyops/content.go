package keyops

import (
	"bytes"
	"strings"
)

// formType is the content type that curl declares for a body unless it is told otherwise.
const formType = "application/x-www-form-urlencoded"

// IsJSONType reports whether a content type is application/json or has the suffix +json.
func IsJSONType(contentType string) bool {
	media := mediaTypeOf(contentType)
	return media == "application/json" || strings.HasSuffix(media, "+json")
}

func mediaTypeOf(contentType string) string {
	media, _, _ := strings.Cut(contentType, ";")
	return strings.ToLower(strings.TrimSpace(media))
}

// IsMissingValue reports whether a value is blank by mistake, given the content type that its writer has declared, or "".
// curl declares no type or a form unless it is told otherwise, and JSON cannot be blank. Any other type shows intent.
func IsMissingValue(declaredType string, value []byte) bool {
	if len(bytes.TrimSpace(value)) > 0 {
		return false
	}

	media := mediaTypeOf(declaredType)
	return media == "" || media == formType || IsJSONType(media)
}
