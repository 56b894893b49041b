package props

import "cartwheel/internal/data/crdt"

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

// FlagClaimed returns the flag that means that a client has asked for its own type with a built-in name.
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
	c, _ := BuiltInTypeChange(typ) // It fails only for a name that is not built in.
	return s.Preview(c)
}

// Preview returns the properties as they will be after c. The result must not be saved or sent.
func (s *Set) Preview(c Change) *Set {
	changed, _ := s.merge(map[bucketKey]state{c.key: c.toState(stamp{time: maxTime, node: "preview"})})
	return changed
}

// FitsBuiltInType reports whether c, which concerns a type with a built-in name that does not exist in s, can be applied as
// a change of the built-in type or of one of its buckets.
func (c Change) FitsBuiltInType(s *Set) bool {
	if !c.key.isType() {
		return true
	}
	_, movesKeys := c.NeedsEmptyBucket(s)
	isSameKind := c.DataType() == builtInTypes[c.key.typ] && c.Consistent() == (c.key.typ == BuiltInConsistentType)
	return isSameKind && !movesKeys && c.values[precisionName] == nil
}
