package terms

import (
	"fmt"

	"cartwheel/internal/base/jsonsyntax"
)

// Cause says why a value has no term. The numbers are part of the protocol.
type Cause uint8

const (
	Absent Cause = iota // The pointer finds nothing, null or an empty array. That is normal for an optional field.
	NotJSON
	Encoded  // The value has a Content-Encoding.
	DataType // The value is a counter, a set or another data type.
	IsString
	IsNumber
	IsFraction
	IsObject
	NotJoinable // One of several pointers finds something other than a string.
	OtherKind
)

// Mismatch is a cause, with the position of the pointer that it concerns in the declaration.
type Mismatch struct {
	Cause   Cause
	Pointer uint8
}

// Explain returns why the extractor's first declaration finds no term in a value.
func (e *Extractor) Explain(value []byte) Mismatch {
	f, found := e.fields[0], make([][]byte, e.slots)
	if !e.root.collect(trimValue(value), found) {
		return Mismatch{Cause: NotJSON}
	}
	if len(f.slots) == 1 {
		return Mismatch{Cause: explainField(f.kind, found[f.slots[0]])}
	}
	var m Mismatch
	for i, slot := range f.slots {
		if part := found[slot]; isAbsent(part) {
			m = Mismatch{Absent, uint8(i)}
		} else if part[0] != '"' {
			return Mismatch{NotJoinable, uint8(i)}
		}
	}
	return m
}

func isAbsent(value []byte) bool { return len(value) == 0 || value[0] == 'n' }

// explainField returns why the JSON value at a single pointer has no term. It judges an array by its last element.
func explainField(kind Kind, value []byte) Cause {
	if array := value; len(array) > 0 && array[0] == '[' {
		value = nil
		jsonsyntax.ForEachChild(array, func(_, element []byte) { value = element })
	}
	switch _, isNumber := termOf(Number, value); {
	case isAbsent(value) || string(value) == `""`: // An empty cell of a table becomes an empty string.
		return Absent
	case value[0] == '"':
		return IsString
	case value[0] == '{':
		return IsObject
	case isNumber && kind == Binary:
		return IsNumber
	case isNumber:
		return IsFraction
	}
	return OtherKind
}

// Advice describes the mismatch of a declaration for the user, and says what to do.
func (m Mismatch) Advice(d Declaration) string {
	finds := fmt.Sprintf("the pointer %q finds ", d.Pointers[min(int(m.Pointer), len(d.Pointers)-1)])
	switch m.Cause {
	case Absent:
		return finds + `nothing; compare its spelling and case with a stored value, or query the index $key if "cartwheel load" has made this field the key`
	case NotJSON:
		return "the content is not JSON; send the terms in X-Cartwheel-Index-NAME headers below /v1"
	case Encoded:
		return "the content has a Content-Encoding; store plain JSON, or send the terms in X-Cartwheel-Index-NAME headers below /v1"
	case DataType:
		return "the content is a data type such as a map, which cannot be indexed; store JSON in an ordinary bucket"
	case IsString:
		return finds + `a string, but the index takes numbers; store numbers ("cartwheel load --numbers COLUMN" for CSV), or use a name that ends in _bin`
	case IsNumber:
		return finds + "a number, but the index takes strings; use a name that ends in _int or _num"
	case IsFraction:
		return finds + "a fraction, but the index takes integers; use a name that ends in _num"
	case IsObject:
		return finds + "an object or an array of objects; extend the pointer to a field of the object, " +
			"or, since no pointer selects a field in every element, store those fields in an array of their own"
	case NotJoinable:
		return finds + "no string, but several pointers join only strings; store the field as a string, or give it an index of its own"
	}
	return finds + "a boolean, a nested array or a number out of range; store the field as a string or number"
}
