package ring

import (
	"slices"
	"strings"
)

// A ConsistentType is a bucket type whose keys are linearizable. It is a part of the ring document and not only a bucket
// property, because all members must agree on it, and on its number of replicas, before any of them serves its keys.
type ConsistentType struct {
	Name string `json:"name"`
	N    int    `json:"n"` // the n_val of all buckets of the type
	// Open is false while the name is only reserved. An open type is never changed or removed.
	Open bool `json:"open,omitempty"`
}

// ConsistentType returns the entry for the bucket type with the given name, or false if the ring has none.
func (r *Ring) ConsistentType(name string) (ConsistentType, bool) {
	types := r.doc.ConsistentTypes
	if i, ok := slices.BinarySearchFunc(types, name, func(t ConsistentType, name string) int { return strings.Compare(t.Name, name) }); ok {
		return types[i], true
	}
	return ConsistentType{}, false
}

// ConsistentTypes returns all entries, sorted by name. The caller must not modify the slice.
func (r *Ring) ConsistentTypes() []ConsistentType { return r.doc.ConsistentTypes }
