package props

import (
	"cmp"
	"encoding/json"
	"fmt"
	"hash/fnv"
	"maps"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"
)

// defaultType is the bucket type that always exists and has no document: its properties are
// the cluster's defaults.
const defaultType = "default"

// maxTypeName bounds the name of a bucket type in bytes: it is part of every name below it.
const maxTypeName = 255

// activeName is the property that every change of a type sets. So a type exists even if no other
// property was ever set.
const activeName = "active"

// typeKey returns the key of a type's own document. No bucket has an empty name.
func typeKey(typ string) bucketKey { return newKey(typ, "") }

// isType reports whether k is the key of a type's document. A document of the type "default" can
// only come from another program. It is kept like any other and has no effect.
func (k bucketKey) isType() bool { return k.bucket == "" && k.typ != defaultType }

// String names the bucket or type in messages.
func (k bucketKey) String() string {
	switch {
	case k.isType():
		return fmt.Sprintf("bucket type %.300q", k.typ)
	case k.typ != defaultType:
		return fmt.Sprintf("bucket %.300q of type %.300q", k.bucket, k.typ)
	}
	return fmt.Sprintf("bucket %.300q", k.bucket)
}

// validTypeName reports whether a type can have this name: 1 to 255 bytes of printable UTF-8
// without a slash, so that it can stand in paths, logs and tables. "." and ".." are refused, as
// most clients remove them from a path.
func validTypeName(name string) bool {
	unfit := func(r rune) bool { return r == '/' || !unicode.IsPrint(r) }
	return name != "" && name != "." && name != ".." && len(name) <= maxTypeName &&
		utf8.ValidString(name) && !strings.ContainsFunc(name, unfit)
}

// exists reports whether the type exists, given its entry: it needs a property, not only a reset
// mark.
func (e *entry) exists() bool { return e != nil && len(e.props) > 0 }

// HasType reports whether a bucket type exists; "" is "default", which always does. It
// allocates nothing.
func (s *Set) HasType(typ string) bool {
	k := typeKey(typ)
	return k.typ == defaultType || s.buckets[k].exists()
}

// Types returns the names of all bucket types in order, "default" among them. The slice is
// the caller's.
func (s *Set) Types() []string {
	names := []string{defaultType}
	for k, e := range s.buckets {
		if k.isType() && e.exists() {
			names = append(names, k.typ)
		}
	}
	slices.Sort(names)
	return names
}

// TypeJSON returns the shown properties of a bucket type, which its buckets have unless they set
// others. A type that does not exist has the defaults. The map is the caller's; the values are
// shared and read-only.
func (s *Set) TypeJSON(typ string) map[string]json.RawMessage {
	typ = cmp.Or(typ, defaultType)
	shown := maps.Clone(s.shown)
	if typ == defaultType {
		return shown
	}
	shown["allow_mult"] = json.RawMessage("true")
	if e := s.buckets[typeKey(typ)]; e != nil {
		maps.Insert(shown, e.effective)
		delete(shown, ttlInForce)
		e.parsed.showDWFollowsW(shown)
	}
	return shown
}

// typed returns the properties that buckets of a type have by default.
func (s *Set) typed(typ string) Properties {
	if typ == defaultType {
		return s.base
	}
	if e := s.buckets[bucketKey{typ: typ}]; e != nil {
		return e.parsed
	}
	return s.typeBase
}

// parent returns the properties that k has where its own document says nothing.
func (s *Set) parent(k bucketKey) Properties {
	if k.isType() {
		return s.typeBase
	}
	return s.typed(k.typ)
}

// derive computes the fields of e that depend on its own document and on its parent's.
func (s *Set) derive(k bucketKey, e *entry) {
	e.parsed = s.parent(k)
	if k.bucket == "" && !k.isType() {
		return
	}
	for name, value := range e.effective {
		e.parsed.setValue(name, value)
		if name == dwName {
			e.parsed.DWFollowsW = false
		}
	}
	e.placed = 0
	if e.parsed.NVal != s.parent(k).NVal {
		h := fnv.New64a()
		fmt.Fprintf(h, "%d %d %s%s", e.parsed.NVal, len(k.typ), k.typ, k.bucket) // never fails
		e.placed = h.Sum64()
	}
}

// inherit derives all buckets of the changed types anew. No other goroutine may have seen the set
// yet. Older sets share its entries, so they are copied and not changed.
func (s *Set) inherit(changed map[string]bool) {
	if len(changed) == 0 {
		return
	}
	for k, e := range s.buckets {
		if k.bucket != "" && changed[k.typ] {
			renewed := *e
			s.derive(k, &renewed)
			s.buckets[k] = &renewed
		}
	}
}
