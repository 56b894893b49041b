package resolve

import (
	"bytes"
	"encoding/json/jsontext"
	"io"
	"slices"
	"strings"
)

// parser parses JSON into values. It relies on jsontext to reject duplicate field names, because JSON parsers disagree
// about which duplicate wins, and ill-formed strings, because decoding those could make different strings equal.
type parser struct {
	decoder    jsontext.Decoder
	valuesLeft int // number of values that may still be parsed
}

// parse parses a complete JSON document. ok is false if b is not JSON in UTF-8, or cannot be merged
// safely (see the package comment).
func (p *parser) parse(b []byte) (v value, ok bool) {
	p.decoder.Reset(bytes.NewBuffer(b))
	if v, ok = p.parseValue(); !ok {
		return v, false
	}
	_, err := p.decoder.ReadToken()
	return v, err == io.EOF
}

// parseValue parses the next value.
func (p *parser) parseValue() (v value, ok bool) {
	p.valuesLeft--
	token, err := p.decoder.ReadToken()
	if err != nil || p.valuesLeft < 0 || p.decoder.StackDepth() > MaxDepth {
		return v, false
	}
	switch token.Kind() {
	case 'n':
		return value{kind: kindNull}, true
	case 'f':
		return value{kind: kindFalse}, true
	case 't':
		return value{kind: kindTrue}, true
	case '"':
		return value{kind: kindString, text: token.String()}, true
	case '[':
		return p.parseArray()
	case '{':
		return p.parseObject()
	}
	spelling := token.String()
	number, ok := parseDecimal(spelling)
	return value{kind: kindNumber, text: spelling, number: &number}, ok
}

// parseArray parses the rest of an array whose opening bracket has been read.
func (p *parser) parseArray() (v value, ok bool) {
	v.kind = kindArray
	for p.decoder.PeekKind() != ']' {
		item, ok := p.parseValue()
		if !ok {
			return v, false
		}
		v.items = append(v.items, item)
	}
	_, err := p.decoder.ReadToken()
	return v, err == nil
}

// parseObject parses the rest of an object whose opening brace has been read, and sorts its fields by name.
func (p *parser) parseObject() (v value, ok bool) {
	v.kind = kindObject
	for p.decoder.PeekKind() != '}' {
		name, err := p.decoder.ReadToken()
		if err != nil {
			return v, false
		}
		f := field{name: name.String()}
		if f.value, ok = p.parseValue(); !ok {
			return v, false
		}
		v.fields = append(v.fields, f)
	}
	slices.SortFunc(v.fields, func(a, b field) int { return strings.Compare(a.name, b.name) })
	_, err := p.decoder.ReadToken()
	return v, err == nil
}
