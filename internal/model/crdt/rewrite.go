package crdt

import (
	"bytes"
	"encoding/json"
	"strings"
)

// Riak also accepts a context on every type, and the members of an operation on a set inside "update". Nodes of version
// 0.6 reject both forms, and parse the operations that are forwarded to them. Such an operation is therefore rewritten.

// unwrapUpdates returns the operation on an item of kind k without the members "update" in the operations on its sets and
// sketches. It may modify op, and leaves malformed parts for the parser to reject.
func unwrapUpdates(k kind, op any) (unwrapped any, changed bool) {
	object, _ := op.(jsonObject)
	for _, m := range object {
		switch {
		case m.name != "update":
		case k == kindSet || k == kindSketch:
			return appendUnwrapped(nil, object), true
		case k == kindMap:
			fields, _ := m.value.(jsonObject)
			for i, field := range fields {
				if inner, known := fieldKinds[field.name[strings.LastIndexByte(field.name, '_')+1:]]; known {
					value, wasWrapped := unwrapUpdates(inner, field.value)
					fields[i].value, changed = value, changed || wasWrapped
				}
			}
		}
	}
	return op, changed
}

// appendUnwrapped appends the members of object in their order. It replaces an "update" by the members of its object, or
// of its list of objects.
func appendUnwrapped(dst, object jsonObject) jsonObject {
	for _, m := range object {
		if m.name != "update" {
			dst = append(dst, m)
			continue
		}
		items, isList := m.value.([]any)
		if !isList {
			items = []any{m.value}
		}
		for _, item := range items {
			if inner, ok := item.(jsonObject); ok {
				dst = appendUnwrapped(dst, inner)
			} else {
				dst = append(dst, jsonMember{m.name, item})
			}
		}
	}
	return dst
}

// writeJSON encodes a tree that decodeJSON has returned.
func writeJSON(b *bytes.Buffer, tree any) {
	switch tree := tree.(type) {
	case jsonObject:
		b.WriteByte('{')
		for i, m := range tree {
			if i > 0 {
				b.WriteByte(',')
			}
			writeJSON(b, m.name)
			b.WriteByte(':')
			writeJSON(b, m.value)
		}
		b.WriteByte('}')
	case []any:
		b.WriteByte('[')
		for i, item := range tree {
			if i > 0 {
				b.WriteByte(',')
			}
			writeJSON(b, item)
		}
		b.WriteByte(']')
	default:
		encoder := json.NewEncoder(b)
		encoder.SetEscapeHTML(false)
		if err := encoder.Encode(tree); err != nil {
			panic("crdt: encode a decoded JSON value: " + err.Error())
		}
		b.Truncate(b.Len() - len("\n"))
	}
}
