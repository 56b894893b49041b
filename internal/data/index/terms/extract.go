package terms

import (
	"bytes"
	"encoding/json/jsontext"
	"strconv"
	"strings"

	"cartwheel/internal/base/jsonsyntax"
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
//   - A value that is not valid JSON has no terms. Its nesting has no limit. A byte order mark is ignored, and if an
//     object has a name twice, the last member counts.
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
			jsonsyntax.ForEachChild(first, func(_, element []byte) {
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

	var position int64
	return jsonsyntax.ForEachChild(value, func(name, child []byte) {
		next := s.child(name, position)
		position++

		switch {
		case next == nil:
		case next.children == nil:
			found[next.slot-1] = child
		default:
			next.clear(found) // An earlier member may have had the same name.
			next.collect(child, found)
		}
	})
}

// child returns the step for a member with the given quoted name, or for an element if name is nil.
func (s *step) child(name []byte, position int64) *step {
	var buf [32]byte
	switch {
	case s.children == nil:
		return nil
	case name == nil:
		return s.children[string(strconv.AppendInt(buf[:0], position, 10))]
	}
	return s.children[string(appendUnquoted(buf[:0], name))]
}

func (s *step) clear(found [][]byte) {
	if s.slot > 0 {
		found[s.slot-1] = nil
	}
	for _, child := range s.children {
		child.clear(found)
	}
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
