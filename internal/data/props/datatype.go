package props

import "cartwheel/internal/data/crdt"

// builtInTypes maps the name of each built-in bucket type to its data type.
var builtInTypes = map[string]crdt.Type{
	"counters": crdt.Counter, "sets": crdt.Set, "gsets": crdt.GSet, "maps": crdt.Map, "hlls": crdt.HLL,
}

// BuiltInDataType returns the data type of a built-in bucket type, such as "counters". The first
// operation in a built-in type creates that type, unless a type with the name already exists.
func BuiltInDataType(name string) (t crdt.Type, ok bool) {
	t, ok = builtInTypes[name]
	return t, ok
}
