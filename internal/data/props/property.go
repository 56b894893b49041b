package props

import (
	"encoding/json"
	"slices"
	"strconv"
)

// flags control how a property may be changed and whether its value is decoded.
type flags uint8

const (
	// onlyWhileEmpty marks a property whose value may change only while the bucket, or every bucket
	// of the type, is empty. See Change.NeedsEmptyBucket.
	onlyWhileEmpty flags = 1 << iota
	// derived marks a property that clients cannot set. It is ignored in a request body instead of
	// being rejected, because clients send back the properties that they have read.
	derived
	// noEffect marks a property that is validated, stored and shown, but is not part of Properties.
	noEffect
)

// definition is a row of the table in schema.go without its value type.
type definition struct {
	normalize   normalizer
	defaultJSON string
	flags       flags
	// set and get access the value in Properties. Both are nil if the property has no effect.
	set func(p *Properties, stored json.RawMessage)
	get func(p Properties) any
}

// schema maps the name of each known property to its definition. It is filled by define, so the
// initializer of another package-level variable must not read it. It is not modified after package
// initialization.
var schema = map[string]definition{}

// Property is a bucket property whose values have the type T. The table in schema.go defines all
// properties.
type Property[T comparable] struct {
	name         string
	defaultValue T
	field        func(*Properties) *T // nil if the value is kept in Properties.extra
}

// define adds a bucket property to the schema, and returns a handle for reading its typed value.
// parse validates and decodes values, and defaultJSON is the default, or "" for none. field, which
// may be nil, selects the field of Properties that holds the value. define panics if the name is
// already defined.
func define[T comparable](name string, parse parser[T], defaultJSON string, f flags, field func(*Properties) *T) *Property[T] {
	if _, exists := schema[name]; exists {
		panic("props: the property " + name + " is defined twice")
	}
	prop := &Property[T]{name: name, field: field}
	if defaultJSON != "" {
		prop.defaultValue, _ = parse.decode(unquote(json.RawMessage(defaultJSON)))
	}
	def := definition{normalize: parse.normalize, defaultJSON: defaultJSON, flags: f}
	if f&noEffect == 0 {
		def.get = func(p Properties) any { return prop.Get(p) }
		def.set = func(p *Properties, stored json.RawMessage) {
			if value, ok := parse.decode(unquote(stored)); ok {
				prop.set(p, value)
			}
		}
	}
	schema[name] = def
	return prop
}

// Get returns the property's value in p.
func (prop *Property[T]) Get(p Properties) T {
	if prop.field != nil {
		escaped := p // Only this branch moves a copy to the heap.
		return *prop.field(&escaped)
	}
	for e, ok := p.extra.(extraValue); ok; e, ok = e.next.(extraValue) {
		if e.name == prop.name {
			return e.value.(T)
		}
	}
	return prop.defaultValue
}

func (prop *Property[T]) set(p *Properties, value T) {
	switch {
	case prop.field != nil:
		*prop.field(p) = value
	case value == prop.defaultValue:
		p.extra = withExtraValue(p.extra, prop.name, nil)
	default:
		p.extra = withExtraValue(p.extra, prop.name, value)
	}
}

// extraValue is a node in the immutable list of property values that have no field in Properties.
// The list is sorted by name and omits default values. Its nodes are linked by value, through an
// interface, so that == compares the contents of two lists. With a map or a slice, Properties could
// not be compared or used as a map key.
type extraValue struct {
	name  string
	value any
	next  any // an extraValue, or nil at the end
}

// withExtraValue returns a copy of list in which the named property has the given value. A nil
// value removes the property. list is nil or an extraValue, the head of an immutable linked list
// that is sorted by name.
func withExtraValue(list any, name string, value any) any {
	first, ok := list.(extraValue)
	if ok && first.name < name {
		first.next = withExtraValue(first.next, name, value)
		return first
	}
	if ok && first.name == name {
		list = first.next
	}
	if value == nil {
		return list
	}
	return extraValue{name, value, list}
}

// setValue decodes the stored JSON value of the named property into p. It does nothing if the
// property is not in the schema or has no effect, or if the value cannot be decoded.
func (p *Properties) setValue(name string, stored json.RawMessage) {
	if set := schema[name].set; set != nil {
		set(p, stored)
	}
}

// normalizerFor returns the function that validates a value of the named property and converts it
// to its stored form. For a name that is not in the schema, it returns normalizeAny.
func normalizerFor(name string) normalizer {
	if def, known := schema[name]; known {
		return def.normalize
	}
	return normalizeAny
}

// propertyNames returns the sorted names of the known properties whose flags satisfy match.
func propertyNames(match func(flags) bool) (names []string) {
	for name, def := range schema {
		if match(def.flags) {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}

// isSettable reports whether clients can set the property, because it is not derived from other
// properties.
func (f flags) isSettable() bool { return f&derived == 0 }

func (f flags) needsEmptyBucket() bool { return f&onlyWhileEmpty != 0 }

// unquote returns the contents of a JSON string, or the text of any other JSON value.
func unquote(stored json.RawMessage) string {
	if s, err := strconv.Unquote(string(stored)); err == nil {
		return s
	}
	return string(stored)
}
