package terms

import (
	"errors"
	"regexp"
	"regexp/syntax"
	"unicode"
	"unicode/utf8"
)

// Under (?i), the parser looks up the other cases of every character in a range, which takes
// milliseconds for a wide range. This file measures the ranges before the expression is parsed.
// The limit allows two ranges of all characters that have a case.
const maxFoldedCharacters = 300_000

var errTooWide = errors.New("its ranges under (?i) have more than the limit of 300,000 characters; " +
	`use narrower ranges, or a class such as \pL`)

var (
	foldingFlag = regexp.MustCompile(`\(\?[msU]*i`)
	characters  = regexp.MustCompile(escapes.String() + `|.`)
)

// parseBounded is [syntax.Parse] for an expression whose case folding is cheap.
func parseBounded(expression string) (*syntax.Regexp, error) {
	if foldingFlag.MatchString(expression) && countCharactersInRanges(expression) > maxFoldedCharacters {
		return nil, errTooWide
	}
	return syntax.Parse(expression, syntax.Perl)
}

// countCharactersInRanges adds up the widths of the ranges in an expression, which may be invalid.
// It takes every hyphen that may be in a class for a range, and ignores the characters after the
// last one with a case.
func countCharactersInRanges(expression string) (n int) {
	lastWithCase := rune(unicode.CaseRanges[len(unicode.CaseRanges)-1].Hi)

	tokens := characters.FindAllString(expression, -1)
	mayBeInClass := false
	for i := 1; i+1 < len(tokens); i++ {
		switch {
		case tokens[i-1] == "[": // Even a ] belongs to the class here.
			mayBeInClass = true
		case tokens[i] == "]" && tokens[i-1] != "^" && tokens[i-1] != ":": // A class continues after [^] and [:alpha:].
			mayBeInClass = false
		}

		if mayBeInClass && tokens[i] == "-" {
			low, high := codeOf(tokens[i-1]), min(codeOf(tokens[i+1]), lastWithCase)
			n += max(0, int(high)-int(low)+1)
		}
	}
	return n
}

// codeOf returns the code of a character or of a numeric escape. Other escapes stand for ASCII, and count as 0.
func codeOf(token string) rune {
	if token[0] == '\\' && len(token) > 1 {
		return escapedCode(token)
	}
	code, _ := utf8.DecodeRuneInString(token)
	return code
}
