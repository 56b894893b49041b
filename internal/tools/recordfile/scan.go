package recordfile

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
)

// scanner finds the end of a JSON object or array in a sequence of chunks. It only tracks quotes
// and brackets, and leaves validation to the parser.
type scanner struct {
	depth, deepest  int
	commas          int // number of commas outside of strings
	quoted, escaped bool
}

// scan returns the number of bytes of b that belong to the value, and whether the value is
// complete.
func (s *scanner) scan(b []byte) (n int, done bool) {
	for i := 0; i < len(b); i++ {
		c := b[i]
		switch {
		case s.escaped:
			s.escaped = false
		case s.quoted:
			s.quoted, s.escaped = c != '"', c == '\\'
		case c == '"':
			s.quoted = true
		case c == '{' || c == '[':
			s.depth++
			s.deepest = max(s.deepest, s.depth)
		case c == ',':
			s.commas++
		case c == '}' || c == ']':
			if s.depth--; s.depth == 0 {
				return i + 1, true
			}
		}
	}
	return len(b), false
}

const whitespace = " \t\r\n"

// eachField calls f with the name and the raw value of each field of a valid JSON object, until f
// returns an error.
func eachField(text []byte, f func(name string, raw []byte) error) error {
	for rest := text[1:]; ; {
		rest = bytes.TrimLeft(rest, whitespace+",")
		if rest[0] == '}' {
			return nil
		}
		n := valueLength(rest)
		name, _ := unquote(rest[:n])
		rest = bytes.TrimLeft(rest[n:], whitespace+":")
		n = valueLength(rest)
		if err := f(string(name), rest[:n]); err != nil {
			return err
		}
		rest = rest[n:]
	}
}

// eachElement calls f with the text of each element of a valid JSON array, until f returns an error.
func eachElement(text []byte, f func(raw []byte) error) error {
	for rest := text[1:]; ; {
		rest = bytes.TrimLeft(rest, whitespace+",")
		if rest[0] == ']' {
			return nil
		}
		n := valueLength(rest)
		if err := f(rest[:n]); err != nil {
			return err
		}
		rest = rest[n:]
	}
}

// valueLength returns the length of the valid JSON value at the start of b.
func valueLength(b []byte) int {
	switch b[0] {
	case '"':
		for i := 1; ; i++ {
			i += bytes.IndexByte(b[i:], '"')
			before := i
			for b[before-1] == '\\' {
				before--
			}
			if (i-before)%2 == 0 {
				return i + 1
			}
		}
	case '{', '[':
		n, _ := new(scanner).scan(b)
		return n
	}
	return bytes.IndexAny(b, whitespace+",]}")
}

// jsonTypeName returns the name of a JSON value's type, for a message.
func jsonTypeName(raw []byte) string {
	switch raw[0] {
	case '"':
		return "string"
	case '{':
		return "object"
	case '[':
		return "array"
	case 't', 'f':
		return "bool"
	case 'n':
		return "null"
	}
	return "number"
}

// explainSyntaxError returns an error with advice for text that starts with "{" but is not valid
// JSON.
func explainSyntaxError(text []byte) error {
	var s scanner
	n, done := s.scan(text)
	if s.deepest > maxDepth {
		return errTooDeep
	}
	if done {
		if rest := bytes.TrimSpace(text[n:]); len(rest) > 0 && json.Valid(text[:n]) {
			return fmt.Errorf("unexpected data after the object; %w", errNoObject)
		}
	}
	syntax, ok := errors.AsType[*json.SyntaxError](json.Unmarshal(text, new(any)))
	if !ok || syntax.Offset >= int64(len(text)) && !bytes.HasSuffix(text, []byte("}")) {
		return fmt.Errorf("the JSON object is incomplete; %w", errNoObject)
	}
	at := max(int(syntax.Offset)-1, 0)
	word := text[at:]
	if i := bytes.IndexAny(word[1:], whitespace+",:]}"); i >= 0 {
		word = word[:i+1]
	}
	switch {
	case bytes.HasPrefix(word, []byte("N")) || bytes.HasPrefix(word, []byte("I")) || bytes.HasPrefix(word, []byte("-I")):
		return errors.New("JSON does not allow NaN or Infinity; use null or a string")
	case word[0] < ' ':
		return errors.New(`a JSON string contains a line break, a tab or another control character; escape it as \n, \t or \u0001`)
	case word[0] == '\'':
		return errors.New("JSON strings must be in double quotes, not single quotes")
	case bytes.HasPrefix(word, []byte("T")) || bytes.HasPrefix(word, []byte("F")) || bytes.HasPrefix(word, []byte("None")):
		return errors.New("JSON requires true, false and null in lower case")
	}
	return errors.New("invalid JSON; check the quotes, commas and brackets")
}
