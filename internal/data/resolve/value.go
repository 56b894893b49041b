package resolve

import (
	"cmp"
	"encoding/json/jsontext"
	"strings"
)

// kind is the type of a JSON value. Values of different kinds sort in the order of these constants.
type kind uint8

const (
	kindNull kind = iota
	kindFalse
	kindTrue
	kindNumber
	kindString
	kindArray
	kindObject
)

// value is a parsed JSON value. Values are immutable and may share memory.
type value struct {
	kind   kind
	text   string   // the decoded string, or the original spelling of a number
	number *decimal // set for a number
	items  []value  // elements of an array
	fields []field  // fields of an object, sorted by their unique names
}

type field struct {
	name  string
	value value
}

// compareValues orders values by kind and then by meaning. It returns 0 for equal numbers or
// strings that are spelled differently.
func compareValues(a, b *value) int {
	if a.kind != b.kind {
		return cmp.Compare(a.kind, b.kind)
	}
	switch a.kind {
	case kindNumber:
		return a.number.compare(b.number)
	case kindString:
		return strings.Compare(a.text, b.text)
	case kindArray:
		return compareItems(a.items, b.items, compareValues)
	case kindObject:
		return compareFields(a.fields, b.fields, compareValues)
	}
	return 0
}

// compareSpelling breaks ties of compareValues by the spelling of the numbers, shortest first.
// Parsing preserves no other differences in spelling.
func compareSpelling(a, b *value) int {
	switch a.kind {
	case kindNumber:
		return cmp.Or(cmp.Compare(len(a.text), len(b.text)), strings.Compare(a.text, b.text))
	case kindArray:
		return compareItems(a.items, b.items, compareSpelling)
	case kindObject:
		return compareFields(a.fields, b.fields, compareSpelling)
	}
	return 0
}

// compareItems orders two arrays lexicographically, and compares their elements with the function
// each.
func compareItems(a, b []value, each func(a, b *value) int) int {
	for i := range min(len(a), len(b)) {
		if c := each(&a[i], &b[i]); c != 0 {
			return c
		}
	}
	return cmp.Compare(len(a), len(b))
}

// compareFields orders the sorted fields of two objects lexicographically. It compares fields by
// name, and then by value with the function each.
func compareFields(a, b []field, each func(a, b *value) int) int {
	for i := range min(len(a), len(b)) {
		if c := strings.Compare(a[i].name, b[i].name); c != 0 {
			return c
		}
		if c := each(&a[i].value, &b[i].value); c != 0 {
			return c
		}
	}
	return cmp.Compare(len(a), len(b))
}

// appendJSON appends the value as compact JSON with sorted fields. The output is never longer than
// the text from which the value was parsed.
func (v *value) appendJSON(b []byte) []byte {
	switch v.kind {
	case kindNull:
		return append(b, "null"...)
	case kindFalse:
		return append(b, "false"...)
	case kindTrue:
		return append(b, "true"...)
	case kindNumber:
		return append(b, v.text...)
	case kindString:
		return appendQuoted(b, v.text)
	case kindArray:
		b = append(b, '[')
		for i := range v.items {
			if i > 0 {
				b = append(b, ',')
			}
			b = v.items[i].appendJSON(b)
		}
		return append(b, ']')
	}
	b = append(b, '{')
	for i := range v.fields {
		if i > 0 {
			b = append(b, ',')
		}
		b = append(appendQuoted(b, v.fields[i].name), ':')
		b = v.fields[i].value.appendJSON(b)
	}
	return append(b, '}')
}

// appendQuoted appends s as a JSON string. It escapes only the characters that JSON requires, so
// that non-ASCII text stays readable.
func appendQuoted(b []byte, s string) []byte {
	b, _ = jsontext.AppendQuote(b, s) // The parser accepts only valid UTF-8.
	return b
}
