package terms

import (
	"fmt"
	"io"
	"unicode/utf8"
)

// maxSteps bounds the time of one match. Package regexp may visit every element of a pattern for
// each byte of a term.
const maxSteps = 10_000_000

// CostlyMatchError means that a pattern has not decided on a term within the bytes that it may read.
type CostlyMatchError struct{ Elements, TermBytes int }

// Error returns a sentence for the user.
func (e CostlyMatchError) Error() string {
	return fmt.Sprintf("the term_regex has %d elements, so it may read only %d bytes of a term, but a term has %d; "+
		"lower the counts in braces, start the expression with ^, or narrow the range", e.Elements, maxSteps/e.Elements, e.TermBytes)
}

// Match reports whether a term contains a match. A nil pattern matches every term. The only error
// is a CostlyMatchError.
func (p *Pattern) Match(term string) (bool, error) {
	switch {
	case p == nil:
		return true, nil
	case len(term) > maxSteps/p.elements:
		return p.matchStart(term)
	case p.matchesBytes:
		term = widenBytes(term)
	}
	return p.regex.MatchString(term), nil
}

// MayMatch is like [Pattern.Match], but returns true instead of an error. A member therefore passes
// such a term on to the coordinator, which fails the query if the term would be a hit.
func (p *Pattern) MayMatch(term string) bool {
	isMatch, err := p.Match(term)
	return isMatch || err != nil
}

// matchStart is Match for a term that is too long. It succeeds if the start of the term decides.
func (p *Pattern) matchStart(term string) (bool, error) {
	r := &termReader{rest: term, allowedBytes: maxSteps / p.elements, widensBytes: p.matchesBytes}
	isMatch := p.regex.MatchReader(r)
	if r.isCutOff {
		return false, CostlyMatchError{p.elements, len(term)}
	}
	return isMatch, nil
}

// termReader reads the first characters of a term.
type termReader struct {
	rest         string
	allowedBytes int
	widensBytes  bool
	isCutOff     bool // the reader has reported an end that is not the term's
}

// ReadRune implements io.RuneReader.
func (r *termReader) ReadRune() (char rune, size int, err error) {
	if r.rest == "" || r.allowedBytes <= 0 {
		r.isCutOff = r.rest != ""
		return 0, 0, io.EOF
	}

	char, size = utf8.DecodeRuneInString(r.rest)
	if r.widensBytes {
		char, size = widenByte(r.rest[0]), 1
	}
	r.rest = r.rest[size:]
	r.allowedBytes -= size
	return char, size, nil
}
