package auth

import (
	"cmp"
	"errors"
	"strings"
	"unicode/utf8"
)

const defaultType = "default"

// Pattern names buckets: BUCKET of the default type, or TYPE/BUCKET. A star at the end of either stands for any rest.
type Pattern struct{ bucketType, bucket string }

// ParsePattern reads a pattern. The first slash ends the type; later ones belong to the bucket.
func ParsePattern(text string) (Pattern, error) {
	text = strings.TrimSpace(text)
	p := Pattern{defaultType, text}
	if bucketType, bucket, typed := strings.Cut(text, "/"); typed {
		p = Pattern{bucketType, bucket}
	}
	for _, part := range [...]string{p.bucketType, p.bucket} {
		if part == "" || !utf8.ValidString(part) || strings.Contains(strings.TrimSuffix(part, "*"), "*") {
			// Without the text: /cluster shows this error to tokens that may not know the bucket.
			return Pattern{}, errors.New("a bucket pattern must be BUCKET or TYPE/BUCKET, and * is allowed only at the end of either part")
		}
	}
	return p, nil
}

// String returns the pattern with its type.
func (p Pattern) String() string { return p.bucketType + "/" + p.bucket }

func (p Pattern) matches(bucketType, bucket string) bool {
	return p.matchesType(bucketType) && match(p.bucket, bucket)
}

func (p Pattern) matchesType(name string) bool { return match(p.bucketType, cmp.Or(name, defaultType)) }

func match(pattern, name string) bool {
	if prefix, open := strings.CutSuffix(pattern, "*"); open {
		return strings.HasPrefix(name, prefix)
	}
	return pattern == name
}
