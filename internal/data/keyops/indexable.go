package keyops

import (
	"bytes"
	"fmt"
	"slices"
	"strings"

	"cartwheel/internal/base/jsonsyntax"
	"cartwheel/internal/data/index/terms"
	"cartwheel/internal/data/props"
	"cartwheel/vclock"
)

var errCompressedJSON = reject(UnsupportedEncoding, "this bucket has declared indexes, which cannot read compressed JSON, so nothing was written; "+
	`send the value uncompressed, or send the terms of every declared index in X-Cartwheel-Index-* headers (X-Riak-Index-* without /v1, `+
	`"indexes" in a batch)`+"\n")

// rejectUnindexable returns an error if a put has JSON that the bucket's declared indexes cannot read, so that queries would miss its key.
func (op *Op) rejectUnindexable(value []byte) error {
	declared := props.Indexes.Get(op.Bucket)
	if declared == "" {
		return nil
	}

	value = bytes.TrimPrefix(value, []byte("\ufeff"))
	if !isMeantAsJSON(op.ContentType, value) {
		return nil
	}

	var refusal error
	if slices.ContainsFunc(op.Meta, isCompression) {
		refusal = errCompressedJSON
	} else if mistake := jsonsyntax.FindMistakeAtAnyDepth(value); mistake != nil {
		refusal = reject(InvalidValue, fmt.Sprintf("the value is not valid JSON (at byte %d, %s), so the bucket's declared indexes cannot read it, "+
			"and nothing was written; correct the value, or give it a content type such as text/plain\n", mistake.Offset, mistake.Message))
	}

	if refusal == nil || op.bringsAllTerms(declared) {
		return nil
	}
	return refusal
}

// isMeantAsJSON reports whether a value has the content type of JSON, or is an object or array that curl has declared as a form.
func isMeantAsJSON(contentType string, value []byte) bool {
	value = bytes.TrimSpace(value)
	startsLikeJSON := len(value) > 0 && (value[0] == '{' || value[0] == '[')
	return IsJSONType(contentType) || startsLikeJSON && mediaTypeOf(contentType) == formType
}

func isCompression(p vclock.Pair) bool {
	return p.Name == MetaCoding && !strings.EqualFold(p.Value, "identity")
}

// bringsAllTerms reports whether a put has index headers for each of the declared indexes, and so does not rely on their pointers.
func (op *Op) bringsAllTerms(declared string) bool {
	declarations, err := terms.ParseDeclarations(declared)
	lacksTerms := func(d terms.Declaration) bool {
		return !slices.ContainsFunc(op.Meta, func(p vclock.Pair) bool { return p.Name == MetaIndex+d.Field })
	}
	return err == nil && !slices.ContainsFunc(declarations, lacksTerms)
}
