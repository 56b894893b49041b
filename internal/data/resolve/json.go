package resolve

import (
	"bytes"
	"encoding/json"
	"slices"
	"strings"
	"unicode/utf16"
	"unicode/utf8"
)

// parser parses JSON into values, after encoding/json has validated the syntax.
//
// encoding/json is not suitable for the parsing itself. Its maps hide duplicate field names, its
// tokens take twice the time and five times the allocations, and it replaces unpaired surrogates
// with other characters. The strict encoding/json/v2 is still experimental in Go 1.26.
type parser struct {
	rest       []byte
	valuesLeft int // number of values that may still be parsed
}

// parse parses a complete JSON document. ok is false if b is not JSON in UTF-8, or cannot be merged
// safely (see the package comment).
func (p *parser) parse(b []byte) (v value, ok bool) {
	// json.Valid checks the grammar, but accepts ill-formed strings. Decoding those could make
	// different strings equal, so they are rejected here and in unescape.
	if !utf8.Valid(b) || !json.Valid(b) {
		return v, false
	}
	p.rest = b
	return p.parseValue(MaxDepth)
}

// peek skips white space and returns the next byte without consuming it.
func (p *parser) peek() byte {
	n := 0
	for p.rest[n] <= ' ' {
		n++
	}
	p.rest = p.rest[n:]
	return p.rest[0]
}

// parseValue parses the next value, which may nest at most depth levels of arrays and objects.
func (p *parser) parseValue(depth int) (v value, ok bool) {
	if p.valuesLeft--; p.valuesLeft < 0 {
		return v, false
	}
	switch c := p.peek(); c {
	case 'n':
		return p.parseLiteral(kindNull, "null"), true
	case 'f':
		return p.parseLiteral(kindFalse, "false"), true
	case 't':
		return p.parseLiteral(kindTrue, "true"), true
	case '"':
		v.kind = kindString
		v.text, ok = p.parseString()
		return v, ok
	case '[', '{':
		if depth == 0 {
			return v, false
		}
		if c == '[' {
			return p.parseArray(depth - 1)
		}
		return p.parseObject(depth - 1)
	}
	n := 0
	for n < len(p.rest) && strings.IndexByte("+-.eE0123456789", p.rest[n]) >= 0 {
		n++
	}
	v = value{kind: kindNumber, text: string(p.rest[:n])}
	p.rest = p.rest[n:]
	d, ok := parseDecimal(v.text)
	v.number = &d
	return v, ok
}

// parseLiteral consumes literal (true, false or null) without checking it, and returns a value of
// kind k.
func (p *parser) parseLiteral(k kind, literal string) value {
	p.rest = p.rest[len(literal):]
	return value{kind: k}
}

// parseArray consumes a JSON array. ok is false if parseValue rejects an element, which may nest at
// most depth levels.
func (p *parser) parseArray(depth int) (v value, ok bool) {
	v.kind = kindArray
	p.rest = p.rest[1:]
	for p.peek() != ']' {
		item, ok := p.parseValue(depth)
		if !ok {
			return v, false
		}
		v.items = append(v.items, item)
		p.skipComma()
	}
	p.rest = p.rest[1:]
	return v, true
}

// parseObject consumes a JSON object and sorts its fields by name. ok is false if a name occurs
// twice, a string is invalid, or a field's value nests more than depth levels.
func (p *parser) parseObject(depth int) (v value, ok bool) {
	v.kind = kindObject
	p.rest = p.rest[1:]
	for p.peek() != '}' {
		name, ok := p.parseString()
		if !ok {
			return v, false
		}
		p.peek() // Skip to the colon.
		p.rest = p.rest[1:]
		member, ok := p.parseValue(depth)
		if !ok {
			return v, false
		}
		v.fields = append(v.fields, field{name, member})
		p.skipComma()
	}
	p.rest = p.rest[1:]
	slices.SortFunc(v.fields, func(a, b field) int { return strings.Compare(a.name, b.name) })
	for i := 1; i < len(v.fields); i++ {
		if v.fields[i].name == v.fields[i-1].name {
			return v, false // JSON parsers disagree about which duplicate wins.
		}
	}
	return v, true
}

// skipComma consumes the next token if it is a comma.
func (p *parser) skipComma() {
	if p.peek() == ',' {
		p.rest = p.rest[1:]
	}
}

// parseString consumes a JSON string and returns its unescaped contents. ok is false if it contains
// an unpaired surrogate.
func (p *parser) parseString() (s string, ok bool) {
	n, escaped := 1, false
	for p.rest[n] != '"' {
		if p.rest[n] == '\\' {
			escaped = true
			n++
		}
		n++
	}
	quoted := p.rest[1:n]
	p.rest = p.rest[n+1:]
	if !escaped {
		return string(quoted), true
	}
	return unescape(quoted)
}

// unescape decodes the escape sequences in the contents of a JSON string. ok is false if the string
// contains an unpaired surrogate, which is not a valid character.
func unescape(b []byte) (s string, ok bool) {
	out := make([]byte, 0, len(b))
	for len(b) > 0 {
		n := bytes.IndexByte(b, '\\')
		if n < 0 {
			n = len(b)
		}
		out, b = append(out, b[:n]...), b[n:]
		switch {
		case len(b) == 0:
		case b[1] == 'u':
			r := parseHex4(b[2:])
			b = b[6:]
			if utf16.IsSurrogate(r) {
				if len(b) < 6 || b[0] != '\\' || b[1] != 'u' {
					return "", false
				}
				if r = utf16.DecodeRune(r, parseHex4(b[2:])); r == utf8.RuneError {
					return "", false
				}
				b = b[6:]
			}
			out = utf8.AppendRune(out, r)
		default:
			c := b[1]
			if i := strings.IndexByte("bfnrt", c); i >= 0 {
				c = "\b\f\n\r\t"[i]
			}
			out, b = append(out, c), b[2:]
		}
	}
	return string(out), true
}

// parseHex4 parses the four hexadecimal digits at the start of b.
func parseHex4(b []byte) (r rune) {
	for _, c := range b[:4] {
		switch {
		case c <= '9':
			c -= '0'
		default:
			c = (c | 0x20) - 'a' + 10
		}
		r = r<<4 | rune(c)
	}
	return r
}
