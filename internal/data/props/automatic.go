package props

import (
	"fmt"
	"maps"

	"cartwheel/internal/model/crdt"
)

// A Flag records a fact that decides how the built-in types may be created (see package propsync). Flags are replicated
// with the properties, and are never cleared.
type Flag string

// The values of the flags are stored, and must not change.
const (
	// FlagNewCluster means that the cluster was formed by a release that has automatic types.
	FlagNewCluster Flag = "new_cluster"
	// FlagOlderMember means that a member has run a release without automatic types. Such a member can create a plain type
	// with a built-in name without asking the others.
	FlagOlderMember Flag = "older_member"
	// FlagConsistentProposed means that a member may have proposed a ring with the built-in consistent type.
	FlagConsistentProposed Flag = "consistent_proposed"
)

// FlagClaimed returns the flag that means that a type with a built-in name may have another meaning. A restore sets it,
// and so does the PreviousRelease when a client defines such a type.
func FlagClaimed(typ string) Flag { return Flag("claimed_" + typ) }

// flagsKey is the entry that holds the flags. Every release replicates this entry, and it has no effect on any bucket.
var flagsKey = typeKey(defaultType)

// flagStamp marks a flag that is set. A flag has no value, like a property that was removed, so no release counts it as a
// property or tries to restore it from a backup.
var flagStamp = stamp{time: 1, node: "flag"}

// Delta returns the delta that sets the flag. It is the same on all nodes.
func (f Flag) Delta() []byte {
	flags := state{props: map[string]register{string(f): {stamp: flagStamp}}}
	return encodeDocument([][]byte{encodeBucket(flagsKey, flags)})
}

// HasFlag reports whether a flag is set.
func (s *Set) HasFlag(f Flag) bool {
	e := s.entry(flagsKey)
	return e != nil && e.props[string(f)].stamp == flagStamp
}

// HasAutomaticTypes reports whether all members have always followed the rules for automatic types.
func (s *Set) HasAutomaticTypes() bool {
	return s.HasFlag(FlagNewCluster) && !s.HasFlag(FlagOlderMember)
}

// IsBuiltInName reports whether typ is the name of a built-in type.
func IsBuiltInName(typ string) bool {
	return typ == BuiltInConsistentType || builtInTypes[typ] != crdt.None
}

// IsAutomatic reports whether typ is a built-in type that does not exist here yet, and that its first use creates without
// the admin role and without the agreement of all members.
func (s *Set) IsAutomatic(typ string) bool {
	return IsBuiltInName(typ) && !s.HasType(typ) && !s.IsBeingCreated(typ) && s.HasAutomaticTypes() && !s.HasFlag(FlagClaimed(typ))
}

// WithAutomaticType returns the properties as they will be when the automatic type typ has been created. It returns s for any
// other type.
func (s *Set) WithAutomaticType(typ string) *Set {
	if !s.IsAutomatic(typ) {
		return s
	}
	return s.WithBuiltInType(typ)
}

// WithBuiltInType is like WithAutomaticType for any built-in type that does not exist yet.
func (s *Set) WithBuiltInType(typ string) *Set {
	if !IsBuiltInName(typ) || s.HasType(typ) {
		return s
	}
	c, _ := BuiltInTypeChange(typ) // It fails only for a name that is not built in.
	return s.Preview(c)
}

// Preview returns the properties as they will be after c. The result must not be saved or sent.
func (s *Set) Preview(c Change) *Set {
	changed, _ := s.merge(map[bucketKey]state{c.key: c.toState(stamp{time: maxTime, node: "preview"})})
	return changed
}

// KeepingBuiltInMeaning returns c with the datatype or consistent of the built-in type, if c creates a type with a built-in name.
// The error says that c asks for another kind of type.
func (c Change) KeepingBuiltInMeaning(s *Set) (Change, error) {
	if !IsBuiltInName(c.key.typ) || !c.CreatesType(s) {
		return c, nil
	}

	builtIn, _ := BuiltInTypeChange(c.key.typ) // It fails only for a name that is not built in.
	values := maps.Clone(builtIn.values)
	maps.Copy(values, c.values)
	c.values = values
	if !c.HasBuiltInMeaning() {
		return c, fmt.Errorf("the name %s belongs to a built-in bucket type, whose datatype and consistent cannot be chosen; "+
			"omit these properties, or give your type another name", c.key.typ)
	}
	return c, nil
}

// HasBuiltInMeaning reports whether c, which creates a type with a built-in name, gives it the kind of keys that the name stands for.
func (c Change) HasBuiltInMeaning() bool {
	return c.DataType() == builtInTypes[c.key.typ] && c.Consistent() == (c.key.typ == BuiltInConsistentType)
}

// SetsLayout reports whether c, which creates a type, sets an n_val or an hll_precision. The type must have these from its start.
func (c Change) SetsLayout(s *Set) bool {
	_, movesKeys := c.NeedsEmptyBucket(s)
	return movesKeys || c.values[precisionName] != nil
}
