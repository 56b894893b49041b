package props

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"

	"cartwheel/internal/model/crdt"
	"cartwheel/ring"
)

// The ring decides which bucket types are consistent, and their n_val. A Set therefore holds the ring's entries next to the
// replicated document, and the entries override whatever the document says. A type that the ring lists as open exists even
// if none of its properties has been stored.
//
// Every change of a consistent type also stores consistent=true and the n_val. A node that receives the properties before the
// ring then refuses the type's keys, instead of serving them as ordinary ones. Older versions reject consistent=true, and so
// have never stored it.
const (
	consistentName = "consistent"
	nValName       = "n_val"
)

// BuiltInConsistentType is the name of the built-in consistent type. The first write to that type creates it, unless a type
// with the name already exists.
const BuiltInConsistentType = ring.BuiltInConsistentType

// ErrFixedNVal means that a change would give a consistent type, or one of its buckets, another n_val.
var ErrFixedNVal = errors.New("the n_val of a consistent bucket type and of its buckets cannot be changed")

// fixedByConsistency holds the properties that have no effect in a consistent type, with the values that describe how its
// keys are read and written. A client may send other values, which are ignored.
var fixedByConsistency = map[string]json.RawMessage{
	"allow_mult":      json.RawMessage("true"),
	"last_write_wins": json.RawMessage("false"),
	"resolve":         json.RawMessage(`"siblings"`),
	"sloppy_quorum":   json.RawMessage("false"),
	"node_confirms":   json.RawMessage("0"),
	"r":               json.RawMessage(`"quorum"`),
	"pr":              json.RawMessage(`"quorum"`),
	"w":               json.RawMessage(`"quorum"`),
	"pw":              json.RawMessage(`"quorum"`),
	"rw":              json.RawMessage(`"quorum"`),
	dwName:            json.RawMessage(`"quorum"`),
}

// makeConsistent turns p into the properties of a consistent type with n replicas. It assigns the values in
// fixedByConsistency directly, because requests call it and decoding them would allocate.
func (p *Properties) makeConsistent(n int) {
	p.Consistent, p.NVal, p.DataType = true, n, crdt.None
	p.AllowMult, p.LastWriteWins, p.Resolve = true, false, ResolveSiblings
	p.SloppyQuorum, p.NodeConfirms = false, 0
	p.R, p.PR, p.W, p.PW, p.RW, p.DW = Majority, Majority, Majority, Majority, Majority, Majority
	p.TTLEver = false // A replica must not drop an expired value by itself.
}

// enforceConsistency overrides the properties p of the bucket or type k if its type is consistent. isStored says whether
// the document defines the type. A reservation has no effect on such a type, because the reservation will be dropped.
func (s *Set) enforceConsistency(k bucketKey, p *Properties, isStored bool) {
	if !k.isType() {
		typ := s.typeProperties(k.typ)
		if p.Consistent = typ.Consistent; typ.Consistent {
			p.makeConsistent(typ.NVal)
		}
		return
	}
	switch t, isListed := s.listed[k.typ]; {
	case t.Open:
		p.makeConsistent(t.N)
	case p.Consistent, isListed && !isStored:
		p.makeConsistent(p.NVal)
	}
}

// showConsistency makes the properties that a client is shown agree with p.
func (p Properties) showConsistency(shown map[string]json.RawMessage) {
	if p.Consistent {
		maps.Copy(shown, fixedByConsistency)
		shown[consistentName] = json.RawMessage("true")
		delete(shown, dataTypeName)
	}
}

// withRing returns a Set with the same document as s, and with the given entries of the ring.
func (s *Set) withRing(types []ring.ConsistentType) *Set {
	listed := make(map[string]ring.ConsistentType, len(types))
	for _, t := range types {
		listed[t.Name] = t
	}
	if maps.Equal(listed, s.listed) {
		return s
	}
	next, changed := s.clone(), make(map[string]bool)
	next.listed = listed
	for _, name := range slices.Concat(slices.Collect(maps.Keys(listed)), slices.Collect(maps.Keys(s.listed))) {
		if listed[name] == s.listed[name] {
			continue
		}
		changed[name] = true
		if k := typeKey(name); s.entry(k) != nil {
			next.refreshEntry(k, next.entry(k))
		}
	}
	next.refreshBucketsOfTypes(changed)
	return next
}

// SetConsistentTypes replaces the ring's entries in the current Set. It waits for a change that is being saved, so no
// ordinary type with a listed name is created on this node after it has returned.
func (t *Table) SetConsistentTypes(types []ring.ConsistentType) {
	t.writeMu.Lock()
	defer t.writeMu.Unlock()
	t.current.Store(t.Set().withRing(types))
}

// IsBeingCreated reports whether the ring has reserved the name for a consistent type that does not exist here yet. Other
// members may already serve that type.
func (s *Set) IsBeingCreated(typ string) bool {
	_, isListed := s.listed[typ]
	return isListed && !s.HasType(typ)
}

// ReservedNameInUse reports whether the ring has reserved the name of an ordinary bucket type.
func (s *Set) ReservedNameInUse() bool {
	for name := range s.listed {
		if !s.typeProperties(name).Consistent {
			return true
		}
	}
	return false
}

// Consistent reports whether c sets consistent=true.
func (c Change) Consistent() bool { return string(c.values[consistentName]) == "true" }

// NeedsRingEntry reports whether c asks for a consistent type that the ring does not list as open, and returns the type's
// n_val. The error wraps ErrFull if the cluster has no room for another type.
func (c Change) NeedsRingEntry(s *Set) (n int, needed bool, err error) {
	if !c.key.isType() || !c.Consistent() || s.listed[c.key.typ].Open {
		return 0, false, nil
	}
	if types := len(s.Types()) - 1; c.CreatesType(s) && types >= clientLimits.types {
		err = fmt.Errorf("%w: there are %d bucket types, and the limit is %d", ErrFull, types, clientLimits.types)
	}
	return c.valueAfter(s, nValName).(int), true, err
}

// checkConsistency applies the rules for consistent types to c. It adds rejected values to invalid, and returns any other
// violation as an error.
func (c Change) checkConsistency(s *Set, invalid map[string]string) error {
	now := s.Bucket(c.key.typ, c.key.bucket)
	if name := c.SetsZonedQuorum(s); name != "" && (now.Consistent || c.Consistent()) {
		invalid[name] = notWithConsistent
	}
	switch _, isGiven := c.values[consistentName]; {
	case c.CreatesType(s) && c.Consistent():
		if c.DataType() != crdt.None {
			invalid[consistentName] = notWithDataType
		}
		return nil
	case s.IsBeingCreated(c.key.typ):
		return fmt.Errorf("the %v %w: another request is creating a consistent type with this name; try again", typeKey(c.key.typ), ErrCannotCreate)
	case c.Consistent() && !now.Consistent:
		invalid[consistentName] = notAvailable
	case now.Consistent && (isGiven && !c.Consistent() || c.reset && c.key.isType()):
		invalid[consistentName] = notChangeable
	case now.Consistent && c.valueAfter(s, nValName) != now.NVal:
		return fmt.Errorf("%w: the %v has n_val=%d; copy the objects to a new type with the desired n_val instead", ErrFixedNVal, typeKey(c.key.typ), now.Replicas())
	}
	return nil
}

// forConsistentType returns c, which must have passed Check, in the form in which it is stored if it concerns a consistent
// type. That form lacks the properties without effect, and for the type itself it always has consistent and n_val.
func (c Change) forConsistentType(s *Set) Change {
	if c.reset || !c.Consistent() && !s.typeProperties(c.key.typ).Consistent {
		return c
	}
	n := c.valueAfter(s, nValName)
	c.values = maps.Clone(c.values)
	maps.DeleteFunc(c.values, func(name string, _ json.RawMessage) bool {
		return fixedByConsistency[name] != nil || name == consistentName || name == nValName
	})
	if c.key.isType() {
		c.values[consistentName], c.values[nValName] = json.RawMessage("true"), mustMarshal(n)
	}
	return c
}

// EncodeForBackup is like Encode, but the document also describes the ring's consistent types, whether or not their
// properties were stored, and the cluster's N. The document is meant for [Set.Lacking], and must not be merged.
func (s *Set) EncodeForBackup() []byte {
	states := make(map[bucketKey]state)
	for name, t := range s.listed {
		if !t.Open {
			continue
		}
		at := stamp{time: 1, node: "ring"}
		if e := s.entry(typeKey(name)); e != nil {
			at.time = min(e.latestTime()+1, maxTime)
		}
		states[typeKey(name)] = state{props: map[string]register{
			consistentName: {at, json.RawMessage("true")}, nValName: {at, mustMarshal(t.N)},
		}}
	}
	states[flagsKey] = s.describeN()
	described, _ := s.merge(states)
	return described.withCountedNVals().Encode()
}

// savedAsConsistent reports whether the state of the bucket type typ in a backup describes a consistent type.
func (s state) savedAsConsistent(typ string) bool {
	return typ != defaultType && string(s.props[consistentName].value) == "true"
}

// CheckSavedConsistency returns an error if a bucket type exists, and is consistent only here or only in a backup. Neither
// kind of type can hold the objects of the other kind.
func (s *Set) CheckSavedConsistency(typ string, saved bool) error {
	now := s.Bucket(typ, "").Consistent
	if !s.HasType(typ) || now == saved {
		return nil
	}
	kinds := map[bool]string{true: "consistent", false: "not consistent"}
	return fmt.Errorf("the %v is %s in this cluster, but %s in the backup; that cannot be changed, so restore this type into another cluster",
		typeKey(typ), kinds[now], kinds[saved])
}
