package terms

import (
	"errors"
	"regexp"
	"strconv"
	"strings"
	"unicode/utf8"
)

// Pattern is a regular expression that filters terms. As in Riak, it matches bytes. It matches characters instead if it
// starts with (*UTF8), as in PCRE, or if it has a character beyond ASCII or an escape such as \p{Greek}.
//
// Package regexp only matches characters. Both in the expression and in the term, each byte beyond ASCII is therefore
// replaced by a private-use character, which has no case.
type Pattern struct {
	source       string // without utf8Prefix
	matchesBytes bool
	regex        *regexp.Regexp
	elements     int // at least 1; see pattern_size.go
}

const (
	utf8Prefix = "(*UTF8)"
	// bytesPrefix marks a pattern of bytes between nodes.
	bytesPrefix = "(*BYTES)"
	privateUse  = 0xe000
)

var escapes = regexp.MustCompile(`(?s)\\(Q.*?(\\E|$)|x\{[[:xdigit:]]+\}|x[[:xdigit:]]{2}|[0-7]{3}|.)`)

// CompilePattern parses a client's expression, which has the syntax of package regexp.
func CompilePattern(text string) (*Pattern, error) {
	source, isUTF8 := strings.CutPrefix(text, utf8Prefix)
	isUTF8 = isUTF8 || !isASCII(source) && utf8.ValidString(source)
	ofBytes := escapes.ReplaceAllStringFunc(widenBytes(source), func(escape string) string {
		switch code := escapedCode(escape); {
		case code > 0xff || escape == `\p` || escape == `\P`:
			isUTF8 = true
		case code >= utf8.RuneSelf:
			return string(privateUse + code)
		}
		return escape
	})
	expression := ofBytes
	if isUTF8 {
		expression = source
	}
	regex, elements, err := compileBounded(expression)
	if errors.Is(err, errTooLarge) || errors.Is(err, errTooWide) {
		return nil, err
	}
	if err != nil {
		if _, readable := parseBounded(source); readable != nil {
			err = readable // This error quotes the client's own text.
		}
		return nil, err
	}
	return &Pattern{source, !isUTF8, regex, elements}, nil
}

// escapedCode returns the number in a hexadecimal or octal escape, and 0 for any other escape.
func escapedCode(escape string) rune {
	digits, base := escape[1:], 8
	if digits[0] == 'x' {
		digits, base = strings.Trim(digits[1:], "{}"), 16
	}
	code, err := strconv.ParseInt(digits, base, 32)
	if err != nil {
		return 0
	}
	return rune(code)
}

func isASCII(s string) bool {
	return !strings.ContainsFunc(s, func(r rune) bool { return r >= utf8.RuneSelf })
}

// widenBytes replaces each byte beyond ASCII by its private-use character.
func widenBytes(s string) string {
	if isASCII(s) {
		return s
	}
	wide := make([]rune, len(s))
	for i := range wide {
		wide[i] = widenByte(s[i])
	}
	return string(wide)
}

func widenByte(b byte) rune {
	if b >= utf8.RuneSelf {
		return privateUse + rune(b)
	}
	return rune(b)
}

// widthMatters finds a wildcard without a star, a negated class, and the escapes that can match beyond ASCII.
var widthMatters = regexp.MustCompile(`\.($|[^*])|\[:?\^|\\[xDSW23]`)

// MaySplitCharacters reports whether p matches bytes, and may therefore have other results than [Pattern.ForText].
func (p *Pattern) MaySplitCharacters() bool {
	return p != nil && p.matchesBytes && widthMatters.MatchString(strings.NewReplacer(`\\`, "-", `\.`, "-").Replace(p.source))
}

// ForText returns the pattern for terms that are text, where it matches characters. It returns p if p is nil, or is valid
// only as a pattern of bytes.
func (p *Pattern) ForText() *Pattern {
	if p != nil && p.matchesBytes {
		if ofText, err := CompilePattern(utf8Prefix + p.source); err == nil {
			return ofText
		}
	}
	return p
}

// Encode returns the pattern as nodes send it to each other. A nil pattern is the empty string.
func (p *Pattern) Encode() string {
	switch {
	case p == nil:
		return ""
	case p.matchesBytes:
		return bytesPrefix + p.source
	}
	return p.source
}

// DecodePattern is the inverse of [Pattern.Encode] for a string that is not empty.
func DecodePattern(encoded string) (*Pattern, error) {
	if source, ok := strings.CutPrefix(encoded, bytesPrefix); ok {
		return CompilePattern(source)
	}
	return CompilePattern(utf8Prefix + encoded)
}
