package recordfile

import (
	"bytes"
	"encoding/json/jsontext"
	"fmt"

	"cartwheel/internal/base/jsonsyntax"
)

// scanner finds the end of a JSON object or array in a sequence of chunks. It only tracks quotes
// and brackets, and leaves validation to the parser. A jsontext.Decoder could not continue after an
// invalid record, or skip a long record without buffering it.
type scanner struct {
	depth           int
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
	var quotedName []byte
	return eachElement(text, func(raw []byte) error {
		if quotedName == nil {
			quotedName = raw
			return nil
		}
		name, _ := unquote(quotedName)
		quotedName = nil
		return f(string(name), raw)
	})
}

// lenientJSON leaves repeated names and ill-formed strings to the callers, whose errors name the field. It also
// keeps the escapes of strings as they are.
var lenientJSON = []jsontext.Options{jsontext.AllowDuplicateNames(true), jsontext.AllowInvalidUTF8(true), jsontext.PreserveRawStrings(true)}

// eachElement calls f with the text of each element of a valid JSON array, until f returns an error. For an object, the
// elements are its names and values in turn.
func eachElement(text []byte, f func(raw []byte) error) error {
	d := jsontext.NewDecoder(bytes.NewBuffer(text), lenientJSON...)
	_, err := d.ReadToken()
	for err == nil && d.PeekKind() != ']' && d.PeekKind() != '}' {
		var raw jsontext.Value
		if raw, err = d.ReadValue(); err == nil {
			end := int(d.InputOffset())
			err = f(text[end-len(raw) : end]) // raw itself is valid only until the next read.
		}
	}
	return err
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

// checkSyntax returns an error unless text, which starts with "{", is exactly one valid JSON object.
func checkSyntax(text []byte) error {
	mistake := jsonsyntax.FindMistake(text)
	switch {
	case mistake == nil:
		return nil
	case jsonsyntax.IsDeeperThan(text, jsonsyntax.MaxDepth):
		return errTooDeep
	case mistake.Offset == len(text):
		return fmt.Errorf("the JSON object is incomplete; %w", errNoObject)
	case jsonsyntax.IsValid(text[:mistake.Offset]):
		return fmt.Errorf("unexpected data after the object; %w", errNoObject)
	case bytes.IndexByte([]byte("NITF"), text[mistake.Offset]) >= 0: // Python writes these words.
		return fmt.Errorf("invalid JSON: %s; JSON has no NaN, Infinity, None, True or False", mistake.Message)
	}
	return fmt.Errorf("invalid JSON: %s", mistake.Message)
}
