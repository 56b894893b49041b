package crdt

import (
	"slices"
	"strconv"
	"unicode/utf8"
)

// AppendJSON appends the value, which must exist, as JSON. A counter or sketch is a number, a set is an array that is
// sorted by bytes, and a map is an object.
func (v Value) AppendJSON(dst []byte) []byte {
	return v.state.appendItem(dst, v.Type.rootKind(), 0, v.state.entries)
}

// appendItem appends the item of kind k whose path has the length depth. entries are all the entries inside that path.
func (s *state) appendItem(dst []byte, k kind, depth int, entries []entry) []byte {
	switch k {
	case kindCounter:
		return s.sumShares(entries).Append(dst, 10)
	case kindFlag:
		return strconv.AppendBool(dst, slices.ContainsFunc(entries, isEnabled))
	case kindRegister:
		return append(appendEscaped(append(dst, '"'), latestText(entries)), '"')
	case kindSketch:
		return strconv.AppendInt(dst, mergeSketches(entries, MaxPrecision).estimate(), 10)
	}
	brackets := "{}"
	if k == kindSet {
		brackets = "[]"
	}
	dst = append(dst, brackets[0])
	for start := len(dst); len(entries) > 0; {
		p := entries[0].path
		if len(p) == depth { // This is an entry of the set or map itself.
			entries = entries[1:]
			continue
		}
		if len(dst) > start {
			dst = append(dst, ',')
		}
		if k == kindSet {
			dst = append(appendEscaped(append(dst, '"'), p[depth+1:]), '"')
			entries = entries[len(leadingEntriesIn(entries, p)):]
			continue
		}
		name, fieldKind, rest, _ := p[depth:].cutField()
		field := p[:len(p)-len(rest)]
		inField := leadingEntriesIn(entries, field)
		dst = append(append(append(appendEscaped(append(dst, '"'), name), '_'), fieldKind.String()...), `":`...)
		dst, entries = s.appendItem(dst, fieldKind, len(field), inField), entries[len(inField):]
	}
	return append(dst, brackets[1])
}

// appendEscaped appends text as the content of a JSON string. Operations accept only UTF-8, but a state that a client
// has stored as a plain value may contain other bytes, which become U+FFFD.
func appendEscaped(dst, text []byte) []byte {
	const hex = "0123456789abcdef"
	for len(text) > 0 {
		r, size := utf8.DecodeRune(text)
		switch text = text[size:]; {
		case r == '"' || r == '\\':
			dst = append(dst, '\\', byte(r))
		case r == '\n':
			dst = append(dst, `\n`...)
		case r < ' ' || r >= 0x7f && r <= 0x9f: // Control characters must not reach a terminal.
			dst = append(dst, '\\', 'u', '0', '0', hex[r>>4], hex[r&15])
		default:
			dst = utf8.AppendRune(dst, r)
		}
	}
	return dst
}
