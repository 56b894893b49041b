package crdt

import (
	"slices"
	"strconv"
	"strings"
)

// Type is the data type of a key. The numbers are part of the protocol between nodes.
type Type uint8

const (
	None    Type = iota // a plain value
	Counter             // an integer that can be incremented and decremented
	Set                 // a set of strings, in which an add wins over a concurrent remove
	GSet                // a set of strings that can only grow
	Map                 // named counters, sets, registers, flags and maps
	HLL                 // a HyperLogLog sketch, which estimates the number of distinct strings
)

// The precision of a HyperLogLog sketch is the base-2 logarithm of its number of registers.
const (
	MinPrecision     = 4
	MaxPrecision     = 16
	DefaultPrecision = 14
)

const contentTypePrefix = "application/riak_"

var (
	typeNames    = [...]string{"none", "counter", "set", "gset", "map", "hll"}
	contentTypes = [...]string{
		"", contentTypePrefix + "counter", contentTypePrefix + "set", contentTypePrefix + "gset",
		contentTypePrefix + "map", contentTypePrefix + "hll",
	}
)

// ParseType returns the data type with the name that the bucket property datatype uses.
func ParseType(name string) (t Type, ok bool) {
	i := slices.Index(typeNames[:], name)
	return Type(max(i, 0)), i > 0
}

// TypeOfContent returns the data type whose states are stored with this content type, or None.
func TypeOfContent(contentType string) Type {
	name, ok := strings.CutPrefix(contentType, contentTypePrefix)
	if !ok {
		return None
	}
	t, _ := ParseType(name)
	return t
}

// IsValid reports whether t is a data type that this version knows. None is not valid.
func (t Type) IsValid() bool { return t != None && int(t) < len(typeNames) }

// String returns the name of the type, as in the bucket property datatype.
func (t Type) String() string {
	if int(t) < len(typeNames) {
		return typeNames[t]
	}
	return "Type(" + strconv.Itoa(int(t)) + ")"
}

// ContentType returns the content type of the siblings that hold states of type t, which must be valid.
func (t Type) ContentType() string { return contentTypes[t] }

// HasContext reports whether the type has removals, so that a read returns a context for them.
func (t Type) HasContext() bool { return t == Set || t == Map }

// HasIncrements reports whether the values of the type can contain counters.
func (t Type) HasIncrements() bool { return t == Counter || t == Map }
