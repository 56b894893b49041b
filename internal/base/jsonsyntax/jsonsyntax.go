// Package jsonsyntax checks the syntax of untrusted JSON, and locates the first mistake. It accepts
// the same texts as json.Valid, including invalid UTF-8, unpaired surrogates and repeated names.
//
// The standard library does not suit this job. Its messages and offsets differ between releases of
// Go. Since Go 1.27, each of its syntax errors also copies the names of all enclosing objects, which
// takes many times the size of the text. It also stops at 10,000 levels, but indexes must find the terms
// of any JSON. This package needs one byte for each level of nesting.
package jsonsyntax

import (
	"bytes"
	"fmt"
	"math"
	"strings"
	"unicode/utf8"
)

// MaxDepth is the limit on nested arrays and objects, which equals that of encoding/json.
const MaxDepth = 10_000

// Mistake is the place at which a text stops being valid JSON.
type Mistake struct {
	Offset  int    // of the first wrong byte, or the length of an incomplete text
	Message string // such as "expected a colon, found '='"
}

// IsValid reports whether text is exactly one JSON value.
func IsValid(text []byte) bool {
	s := scanner{text: text, maxDepth: MaxDepth}
	return s.skipDocument()
}

// FindMistake returns the first mistake in text, or nil if text is exactly one JSON value.
func FindMistake(text []byte) *Mistake { return findMistake(text, MaxDepth) }

// FindMistakeAtAnyDepth is like [FindMistake], but does not limit the nesting.
func FindMistakeAtAnyDepth(text []byte) *Mistake { return findMistake(text, math.MaxInt) }

// IsDeeperThan reports whether text has more than the given levels of nesting before its first mistake.
func IsDeeperThan(text []byte, levels int) bool {
	mayBeDeeper := len(text) > levels && bytes.Count(text, []byte("["))+bytes.Count(text, []byte("{")) > levels
	s := scanner{text: text, maxDepth: levels}
	return mayBeDeeper && !s.skipDocument() && s.isTooDeep
}

// ForEachChild visits the members of an object or the elements of an array, and reports whether text
// is exactly one JSON value. It does not limit the nesting. name has its quotes, and is nil for an element.
// Both arguments of visit are parts of text.
func ForEachChild(text []byte, visit func(name, child []byte)) bool {
	s := scanner{text: text, maxDepth: math.MaxInt}
	s.skipSpace()
	closer, isContainer := closerOf(s.peek())
	if !isContainer {
		return s.skipDocument()
	}

	s.at++
	s.skipSpace()
	for isFirst := true; !s.accept(closer); isFirst = false {
		name, ok := s.skipToElement(closer, isFirst)
		s.skipSpace()
		start := s.at
		if !ok || !s.skipValue() {
			return false
		}

		visit(name, text[start:s.at])
		s.skipSpace()
	}

	s.skipSpace()
	return s.at == len(text)
}

func findMistake(text []byte, maxDepth int) *Mistake {
	s := scanner{text: text, maxDepth: maxDepth}
	switch {
	case s.skipDocument():
		return nil
	case s.isTooDeep:
		return &Mistake{s.at, "the JSON is nested too deeply"}
	case s.at == len(text):
		return &Mistake{s.at, "unexpected end of the JSON"}
	}

	found, _ := utf8.DecodeRune(text[s.at:])
	return &Mistake{s.at, fmt.Sprintf("expected %s, found %q", s.expected, found)}
}

// scanner moves through a text. If a skip method finds a mistake, it stops there and returns false.
type scanner struct {
	text     []byte
	maxDepth int
	at       int

	// After a mistake, one of these fields says what is wrong.
	expected  string
	isTooDeep bool
}

// skipDocument skips the whole text.
func (s *scanner) skipDocument() bool {
	if !s.skipValue() {
		return false
	}
	s.skipSpace()
	return s.require(s.at == len(s.text), "the end of the body")
}

// skipValue stops after the last byte of a value. Each round of its loop starts at a nested value.
func (s *scanner) skipValue() bool {
	closers := make([]byte, 0, 32) // the brackets that will close the open arrays and objects
	for {
		s.skipSpace()
		closer, isContainer := closerOf(s.peek())
		switch {
		case !isContainer:
			if !s.skipScalar() {
				return false
			}
		case len(closers) == s.maxDepth:
			s.isTooDeep = true
			return false
		default:
			s.at++
			closers = append(closers, closer)
		}

		isBeforeFirstElement := isContainer
		for ; len(closers) > 0; closers = closers[:len(closers)-1] {
			s.skipSpace()
			if !s.accept(closers[len(closers)-1]) {
				break
			}
			isBeforeFirstElement = false
		}

		if len(closers) == 0 {
			return true
		}
		if _, ok := s.skipToElement(closers[len(closers)-1], isBeforeFirstElement); !ok {
			return false
		}
	}
}

// closerOf returns the closing bracket for c, if c opens an array or an object.
func closerOf(c byte) (closer byte, ok bool) {
	switch c {
	case '[':
		return ']', true
	case '{':
		return '}', true
	}
	return 0, false
}

// skipToElement skips any comma and name before the next value of an array or an object, and returns that name.
func (s *scanner) skipToElement(closer byte, isFirst bool) (name []byte, ok bool) {
	isSeparated := isFirst || s.accept(',')
	if closer == ']' {
		return nil, s.require(isSeparated, "a comma or ]")
	}
	if !isSeparated {
		return nil, s.fail("a comma or }")
	}

	s.skipSpace()
	start := s.at
	if s.peek() != '"' {
		return nil, s.fail("a name in double quotes")
	}
	if !s.skipString() {
		return nil, false
	}
	name = s.text[start:s.at]

	s.skipSpace()
	return name, s.require(s.accept(':'), "a colon")
}

func (s *scanner) skipScalar() bool {
	switch c := s.peek(); {
	case c == '"':
		return s.skipString()
	case c == '-' || isDigit(c):
		return s.skipNumber()
	case c == 't':
		return s.skipWord("true")
	case c == 'f':
		return s.skipWord("false")
	case c == 'n':
		return s.skipWord("null")
	}
	return s.fail("a value")
}

func (s *scanner) skipWord(word string) bool {
	for i := range len(word) {
		if !s.accept(word[i]) {
			return s.fail("true, false or null")
		}
	}
	return true
}

// skipString starts at the opening quote.
func (s *scanner) skipString() bool {
	s.at++
	for {
		s.at += countPlainBytes(s.text[s.at:])
		if s.accept('"') {
			return true
		}
		if !s.accept('\\') {
			return s.fail("an escape sequence instead of a control character")
		}
		if !s.skipEscape() {
			return false
		}
	}
}

// countPlainBytes returns how many bytes at the start of text stand for themselves in a string.
func countPlainBytes(text []byte) int {
	for i, c := range text {
		if c < ' ' || c == '"' || c == '\\' {
			return i
		}
	}
	return len(text)
}

// skipEscape starts after the backslash.
func (s *scanner) skipEscape() bool {
	if !s.accept('u') {
		return s.require(s.acceptAny(`"\/bfnrt`), `one of "\/bfnrtu after a backslash`)
	}

	for range 4 {
		if !s.acceptAny("0123456789abcdefABCDEF") {
			return s.fail(`four hexadecimal digits after \u`)
		}
	}
	return true
}

func (s *scanner) skipNumber() bool {
	s.accept('-')
	if !s.accept('0') && !s.skipDigits() {
		return false
	}
	if s.accept('.') && !s.skipDigits() {
		return false
	}
	if s.accept('e') || s.accept('E') {
		s.acceptAny("+-")
		return s.skipDigits()
	}
	return true
}

func (s *scanner) skipDigits() bool {
	start := s.at
	for isDigit(s.peek()) {
		s.at++
	}
	return s.require(s.at > start, "a digit")
}

func isDigit(c byte) bool { return c >= '0' && c <= '9' }

func (s *scanner) skipSpace() {
	for {
		switch s.peek() {
		case ' ', '\t', '\r', '\n':
			s.at++
		default:
			return
		}
	}
}

// peek returns the next byte. At the end of the text it returns 0, which is valid nowhere in JSON.
func (s *scanner) peek() byte {
	if s.at == len(s.text) {
		return 0
	}
	return s.text[s.at]
}

// accept moves past the next byte if that is c, and reports whether it has moved.
func (s *scanner) accept(c byte) bool {
	if s.peek() != c {
		return false
	}
	s.at++
	return true
}

// acceptAny is like accept for any byte of the set.
func (s *scanner) acceptAny(set string) bool {
	c := s.peek()
	return strings.IndexByte(set, c) >= 0 && s.accept(c)
}

// require returns ok, and records a mistake if ok is false.
func (s *scanner) require(ok bool, expected string) bool { return ok || s.fail(expected) }

// fail records a mistake, and returns false.
func (s *scanner) fail(expected string) bool {
	s.expected = expected
	return false
}
