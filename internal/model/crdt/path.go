package crdt

import (
	"bytes"
	"slices"
	"strings"
)

// kind is the type of the item at a path. The constants are bytes that never occur in UTF-8, so they
// also serve as the separators of a path. They are part of the stored format.
type kind byte

const (
	kindElement kind = 0xf5 + iota
	kindSketch
	kindCounter
	kindFlag
	kindMap
	kindRegister
	kindSet
)

// fieldKinds maps the suffixes of field names to kinds.
var fieldKinds = map[string]kind{
	"counter": kindCounter, "flag": kindFlag, "map": kindMap, "register": kindRegister, "set": kindSet,
}

// String returns the suffix that a field of this kind has.
func (k kind) String() string {
	return [...]string{"element", "hll", "counter", "flag", "map", "register", "set"}[k-kindElement]
}

func (k kind) isField() bool { return k >= kindCounter && k <= kindSet }

// rootKind returns the kind of the item at the empty path.
func (t Type) rootKind() kind {
	return [...]kind{Counter: kindCounter, Set: kindSet, GSet: kindSet, Map: kindMap, HLL: kindSketch}[t]
}

// maxDepth limits the nesting of maps, including the outermost map.
const maxDepth = 16

// path identifies an item of a value. The empty path is the value itself. A field adds its name without
// the suffix, followed by its kind. An element of a set adds kindElement, followed by the element.
//
//	home_map, tags_set, "red"    home <kindMap> tags <kindSet> <kindElement> red
//
// In byte order, everything that an item contains directly follows the item.
type path []byte

func (p path) withField(name string, k kind) path {
	return append(append(slices.Grow(slices.Clip(p), len(name)+1), name...), byte(k))
}

func (p path) withElement(element string) path {
	return append(append(slices.Grow(slices.Clip(p), len(element)+1), byte(kindElement)), element...)
}

// kindIn returns the kind of the item at p in a value of type t.
func (p path) kindIn(t Type) kind {
	switch {
	case len(p) == 0:
		return t.rootKind()
	case kind(p[len(p)-1]).isField():
		return kind(p[len(p)-1])
	}
	return kindElement
}

// contains reports whether q is p or an item inside p. The element "a" does not contain "ab".
func (p path) contains(q path) bool {
	if len(p) > 0 && !kind(p[len(p)-1]).isField() {
		return bytes.Equal(p, q)
	}
	return bytes.HasPrefix(q, p)
}

// cutField splits off the first field of p. ok is false if p does not start with a field.
func (p path) cutField() (name []byte, k kind, rest path, ok bool) {
	i := slices.IndexFunc(p, func(b byte) bool { return kind(b) >= kindElement })
	if i < 0 || !kind(p[i]).isField() {
		return nil, 0, p, false
	}
	return p[:i], kind(p[i]), p[i+1:], true
}

// isValidIn reports whether p can identify an item in a value of type t.
func (p path) isValidIn(t Type) bool {
	parent := t.rootKind()
	for depth := 0; len(p) > 0; depth++ {
		if parent == kindSet {
			return kind(p[0]) == kindElement && kind(p[len(p)-1]) <= kindElement
		}
		_, k, rest, ok := p.cutField()
		if !ok || parent != kindMap || depth == maxDepth {
			return false
		}
		parent, p = k, rest
	}
	return true
}

// describe names the item at p for an error message, such as: element 'red' of field 'home_map' > 'tags_set'.
func (p path) describe() string {
	var fields []string
	for {
		name, k, rest, ok := p.cutField()
		if !ok {
			break
		}
		fields, p = append(fields, quote(string(name)+"_"+k.String())), rest
	}
	switch field := "field " + strings.Join(fields, " > "); {
	case len(p) == 0 && fields == nil:
		return "value"
	case len(p) == 0:
		return field
	case fields == nil:
		return "element " + quote(p[1:])
	default:
		return "element " + quote(p[1:]) + " of " + field
	}
}
