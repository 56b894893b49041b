package terms

import (
	"bytes"
	"encoding/json/jsontext"
	"strconv"
	"strings"
	"sync"
)

// Extractor finds the terms of several declarations in one pass over a JSON value. It is immutable.
type Extractor struct {
	fields []field
	root   step
	slots  int // the number of distinct pointers
}

type field struct {
	kind  Kind
	slots []int // one for each pointer
}

// A step is a node in the tree of all pointers.
type step struct {
	children map[string]*step
	slot     int // where the value at this pointer is kept, counted from 1; 0 if no pointer ends here
}

// NewExtractor returns the extractor of valid declarations.
func NewExtractor(declarations []Declaration) *Extractor {
	e := &Extractor{}
	for _, d := range declarations {
		kind, _ := KindOf(d.Field)
		f := field{kind: kind}
		for _, pointer := range d.Pointers {
			names, _ := parsePointer(pointer) // The declaration has been validated.
			f.slots = append(f.slots, e.addPointer(names))
		}
		e.fields = append(e.fields, f)
	}
	return e
}

// addPointer adds a pointer to the tree, and returns the index of its slot.
func (e *Extractor) addPointer(names []string) int {
	at := &e.root
	for _, name := range names {
		if at.children == nil {
			at.children = map[string]*step{}
		}
		if at.children[name] == nil {
			at.children[name] = &step{}
		}
		at = at.children[name]
	}
	if at.slot == 0 {
		e.slots++
		at.slot = e.slots
	}
	return at.slot - 1
}

// Extract calls visit for each term in a value, with the index of its declaration. A term may come more than once.
//
//   - A _bin field takes strings, an _int field takes numbers without a fraction, and a _num field takes all numbers.
//   - An array gives a term for each element that the field takes.
//   - Several pointers give one term, which is their strings joined with "|", provided that all of them are strings.
//     In all strings but the last, "|" becomes `\7C`.
//   - A value that is not valid JSON has no terms. A byte order mark is ignored, and if an object has a name twice, the
//     last member counts.
func (e *Extractor) Extract(value []byte, visit func(declaration int, t Term)) {
	var buf [8][]byte
	found := append(buf[:0], make([][]byte, e.slots)...)
	if len(e.fields) == 0 || !e.root.collect(trimValue(value), found) {
		return
	}
	for i, f := range e.fields {
		first := found[f.slots[0]]
		switch {
		case len(f.slots) > 1:
			if t, ok := joinStrings(f.slots, found); ok {
				visit(i, t)
			}
		case len(first) > 0 && first[0] == '[':
			forEachChild(first, func(_, element []byte) {
				if t, ok := termOf(f.kind, element); ok {
					visit(i, t)
				}
			})
		default:
			if t, ok := termOf(f.kind, first); ok {
				visit(i, t)
			}
		}
	}
}

// trimValue removes a byte order mark and the surrounding white space.
func trimValue(value []byte) []byte {
	return bytes.Trim(bytes.TrimPrefix(value, []byte("\ufeff")), " \t\r\n")
}

// collect stores the parts of value that the pointers below s select in found. It reports whether value is valid JSON.
func (s *step) collect(value []byte, found [][]byte) bool {
	if s.slot > 0 {
		found[s.slot-1] = value
	}
	return forEachChild(value, func(name, child []byte) {
		switch next := s.children[string(name)]; {
		case next == nil:
		case next.children == nil:
			found[next.slot-1] = child
		default:
			next.clear(found) // An earlier member may have had the same name.
			next.collect(child, found)
		}
	})
}

func (s *step) clear(found [][]byte) {
	if s.slot > 0 {
		found[s.slot-1] = nil
	}
	for _, child := range s.children {
		child.clear(found)
	}
}

// decoder reads from a byte slice without copying it.
type decoder struct {
	jsontext.Decoder
	input bytes.Buffer
	name  []byte
}

var decoders = sync.Pool{New: func() any { return new(decoder) }}

var decoderOptions = []jsontext.Options{jsontext.AllowDuplicateNames(true), jsontext.AllowInvalidUTF8(true)}

// forEachChild visits the members of an object, or the elements of an array with their indexes as names, and reports
// whether value is valid JSON. value must have no surrounding white space. A child is a part of value, but a name is valid
// only during the call.
func forEachChild(value []byte, visit func(name, child []byte)) bool {
	d := decoders.Get().(*decoder)
	defer func() {
		d.input = bytes.Buffer{}
		d.Reset(&d.input) // The pool must not keep the value in memory.
		decoders.Put(d)
	}()
	d.input = *bytes.NewBuffer(value[:len(value):len(value)])
	d.Reset(&d.input, decoderOptions...)
	first, err := d.ReadToken()
	if err != nil {
		return false
	}
	if kind := first.Kind(); kind == '{' || kind == '[' {
		for i := 0; d.PeekKind() != '}' && d.PeekKind() != ']'; i++ {
			if kind == '[' {
				d.name = strconv.AppendInt(d.name[:0], int64(i), 10)
			} else if name, err := d.ReadValue(); err == nil {
				d.name = appendUnquoted(d.name[:0], name)
			} else {
				return false
			}
			child, err := d.ReadValue()
			if err != nil {
				return false
			}
			end := int(d.InputOffset())
			visit(d.name, value[end-len(child):end])
		}
		if _, err := d.ReadToken(); err != nil {
			return false
		}
	}
	return int(d.InputOffset()) == len(value)
}

// appendUnquoted appends the content of a valid JSON string.
func appendUnquoted(dst, quoted []byte) []byte {
	dst, _ = jsontext.AppendUnquote(dst, quoted) // The only possible error is invalid UTF-8, which has become U+FFFD.
	return dst
}

// termOf returns the term of a valid JSON value, which may be empty. ok is false if the kind does not take such a value.
func termOf(kind Kind, value []byte) (t Term, ok bool) {
	if kind == Binary {
		if len(value) == 0 || value[0] != '"' {
			return Term{}, false
		}
		return Parse(Binary, string(appendUnquoted(make([]byte, 0, 64), value)))
	}
	if len(value) == 0 || value[0] != '-' && (value[0] < '0' || value[0] > '9') {
		return Term{}, false
	}
	t, ok = parseNumber(string(value))
	return t, ok && (kind == Number || !t.hasFraction())
}

// separatorEscapes removes the separator from a part of a joined term. It escapes a backslash only where that would look like
// an escape, so that different parts stay different, and nearly all parts stay as they are.
var separatorEscapes = strings.NewReplacer(`|`, `\7C`, `\7C`, `\5C7C`, `\5C`, `\5C5C`)

func joinStrings(slots []int, found [][]byte) (t Term, ok bool) {
	var joined []byte
	for i, slot := range slots {
		if len(found[slot]) == 0 || found[slot][0] != '"' {
			return Term{}, false
		}
		start := len(joined)
		joined = appendUnquoted(joined, found[slot])
		if isLast := i == len(slots)-1; isLast {
			break
		}

		if part := joined[start:]; bytes.ContainsAny(part, `|\`) {
			joined = append(joined[:start], separatorEscapes.Replace(string(part))...)
		}
		joined = append(joined, '|')
	}
	return Parse(Binary, string(joined))
}
