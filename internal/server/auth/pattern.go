package auth

import (
	"cmp"
	"errors"
	"strings"
	"unicode/utf8"
)

const defaultType = "default"

// Pattern matches buckets. It is written as BUCKET for the default type, or as TYPE/BUCKET. A
// trailing * in either part matches any suffix.
type Pattern struct{ bucketType, bucket string }

// ParsePattern parses a pattern. The first slash ends the type, and later slashes belong to the
// bucket.
func ParsePattern(text string) (Pattern, error) {
	text = strings.TrimSpace(text)
	p := Pattern{defaultType, text}
	if bucketType, bucket, typed := strings.Cut(text, "/"); typed {
		p = Pattern{bucketType, bucket}
	}
	for _, part := range [...]string{p.bucketType, p.bucket} {
		if part == "" || !utf8.ValidString(part) || strings.Contains(strings.TrimSuffix(part, "*"), "*") {
			// Omit the pattern, because /cluster shows this error to clients that must not learn
			// the bucket's name.
			return Pattern{}, errors.New("a bucket pattern must be BUCKET or TYPE/BUCKET, and * is allowed only at the end of either part")
		}
	}
	return p, nil
}

// String returns the pattern in the form TYPE/BUCKET.
func (p Pattern) String() string { return p.bucketType + "/" + p.bucket }

func (p Pattern) matchesBucket(bucketType, bucket string) bool {
	return p.matchesType(bucketType) && matchWildcard(p.bucket, bucket)
}

func (p Pattern) matchesType(name string) bool {
	return matchWildcard(p.bucketType, cmp.Or(name, defaultType))
}

// matchWildcard reports whether name matches pattern. A trailing "*" matches any suffix, and all
// other characters are literal.
func matchWildcard(pattern, name string) bool {
	if prefix, hasWildcard := strings.CutSuffix(pattern, "*"); hasWildcard {
		return strings.HasPrefix(name, prefix)
	}
	return pattern == name
}
