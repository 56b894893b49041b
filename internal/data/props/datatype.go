package props

import (
	"bytes"
	"encoding/json"
	"maps"
	"strconv"

	"cartwheel/internal/model/crdt"
)

// Unlike ttl, datatype needs no hidden twin, because every older version rejects the property and so
// has never stored it. Older versions do store any hll_precision, but only in types without a data
// type, where the property stays without effect.
const (
	dataTypeName  = "datatype"
	precisionName = "hll_precision"
)

// fixedByDataType holds the properties that a data type fixes, with their values. Any other value
// would discard or misread the siblings that hold the concurrent states of a key.
var fixedByDataType = map[string]json.RawMessage{
	"allow_mult":      json.RawMessage("true"),
	"last_write_wins": json.RawMessage("false"),
	"resolve":         json.RawMessage(`"siblings"`),
	"require_context": json.RawMessage("false"),
}

// parsePrecision decodes a stored hll_precision. It returns false if there is none, or if the value
// is not a valid precision.
func parsePrecision(stored json.RawMessage) (precision int, ok bool) {
	precision, err := strconv.Atoi(string(stored))
	return precision, err == nil && precision >= crdt.MinPrecision && precision <= crdt.MaxPrecision
}

// enforceDataType overrides the properties that p's data type fixes, because an older node or a
// concurrent change may have stored other values. It also applies the stored hll_precision of the
// bucket or type, which may be nil. A bucket's precision is at most that of its type.
func (p *Properties) enforceDataType(storedPrecision json.RawMessage) {
	if p.DataType == crdt.None {
		return
	}
	for name, value := range fixedByDataType {
		p.setValue(name, value)
	}
	if p.DataType != crdt.HLL {
		return
	}
	isInherited := p.HLLPrecision != 0
	if own, ok := parsePrecision(storedPrecision); ok && (!isInherited || own < p.HLLPrecision) {
		p.HLLPrecision = own
	} else if !isInherited {
		p.HLLPrecision = crdt.DefaultPrecision
	}
}

// showDataType makes the properties that a client is shown agree with p's data type.
func (p Properties) showDataType(shown map[string]json.RawMessage) {
	if p.DataType == crdt.None {
		delete(shown, dataTypeName)
		return
	}
	shown[dataTypeName] = mustMarshal(p.DataType.String())
	maps.Copy(shown, fixedByDataType)
	if p.DataType == crdt.HLL {
		shown[precisionName] = mustMarshal(p.HLLPrecision)
	}
}

// DataType returns the data type that c names, or crdt.None.
func (c Change) DataType() crdt.Type {
	t, _ := crdt.ParseType(unquote(c.values[dataTypeName]))
	return t
}

// CreatesType reports whether c changes a bucket type that does not exist in s.
func (c Change) CreatesType(s *Set) bool { return c.key.isType() && !s.HasType(c.key.typ) }

// Check applies the rules for data types and consistent types, which depend on the current
// properties s. It returns an *InvalidError if c would add, change or remove the data type or the
// consistency of an existing type or of a bucket, contradict the data type, or raise hll_precision.
// The error wraps ErrFixedNVal if c would change the n_val of a consistent type, and ErrCannotCreate
// if the ring has reserved the name of an ordinary type that c would create.
func (c Change) Check(s *Set) error {
	now, invalid := s.Bucket(c.key.typ, c.key.bucket), make(map[string]string)
	dataType := now.DataType
	switch given := c.DataType(); {
	case c.CreatesType(s):
		dataType = given
	case c.reset && c.key.isType() && dataType != crdt.None:
		invalid[dataTypeName] = notChangeable
	case given == crdt.None || given == dataType:
	case dataType == crdt.None:
		invalid[dataTypeName] = notSettable
	default:
		invalid[dataTypeName] = notChangeable
	}
	for name, fixed := range fixedByDataType {
		if value := c.values[name]; dataType != crdt.None && value != nil && !bytes.Equal(value, fixed) {
			invalid[name] = notWithDataType
		}
	}
	if value, given := c.values[precisionName]; given && dataType == crdt.HLL {
		if precision, ok := parsePrecision(value); !ok {
			invalid[precisionName] = notPrecision
		} else if !c.CreatesType(s) && precision > now.HLLPrecision {
			invalid[precisionName] = notRaisable
		}
	}
	if problem := c.checkIndexes(s); problem != "" {
		invalid[indexesName] = problem
	}
	c.checkTwins(s, invalid)
	err := c.checkConsistency(s, invalid)
	if len(invalid) > 0 {
		return &InvalidError{Messages: invalid}
	}
	return err
}

// withoutRepeatedDataType returns c, which must have passed Check, without a datatype and an
// hll_precision that are already in effect. With a new stamp, a repeated precision could override
// a concurrent change that lowers the precision.
func (c Change) withoutRepeatedDataType(s *Set) Change {
	now := s.Bucket(c.key.typ, c.key.bucket)
	if now.DataType == crdt.None {
		return c
	}
	c.values = maps.Clone(c.values)
	delete(c.values, dataTypeName)
	if precision, ok := parsePrecision(c.values[precisionName]); ok && precision == now.HLLPrecision {
		delete(c.values, precisionName)
	}
	return c
}

// precisionToKeep returns the hll_precision that a bucket must set again after the reset c, because
// the reset would otherwise raise the precision. It returns nil if there is none.
func (c Change) precisionToKeep(s *Set) json.RawMessage {
	if now := s.Bucket(c.key.typ, c.key.bucket).HLLPrecision; c.reset && now < s.inheritedProperties(c.key).HLLPrecision {
		return mustMarshal(now)
	}
	return nil
}

// withDataType adds the stored datatype of k, if any, to the state of a change. Every delta of the
// type then names the data type, so a node that has missed the type's creation never takes the type
// for a plain one.
func (s *Set) withDataType(k bucketKey, delta state) state {
	if e := s.entry(k); e != nil && k.isType() && e.parsed.DataType != crdt.None {
		delta.props[dataTypeName] = e.props[dataTypeName]
	}
	return delta
}
