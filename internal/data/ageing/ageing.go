// Package ageing recognizes the data types that are approaching a limit, which long-lived keys do because every new actor of an
// owner makes them larger (docs/design/causality.md#actor-ids). [Of] is the rule, and a [Tracker] remembers the keys for "doctor".
package ageing

import (
	"cmp"

	"cartwheel/internal/base/valuesize"
	"cartwheel/internal/model/crdt"
	"cartwheel/vclock"
)

// Symptom says which limit a key is approaching.
type Symptom uint8

const (
	None Symptom = iota
	LongContext
	LargeDataType
)

// longDataTypeClock is half of the entries that a session token can have. A plain key has no such limit, because its
// context can be shortened.
const longDataTypeClock = 500

// Of returns the symptom of an object. A deleted object has none. dataTypeLimit is the size limit of data types, or 0 for
// the default. Every write calls Of, which only compares lengths unless the object is large.
func Of(o vclock.Object, dataTypeLimit int64) Symptom {
	half := cmp.Or(dataTypeLimit, valuesize.DefaultLimit) / 2
	hasValue := false
	for i := range o.Siblings {
		s := &o.Siblings[i]
		if int64(len(s.Value)) >= half && crdt.TypeOfContent(s.ContentType) != crdt.None {
			return LargeDataType
		}
		hasValue = hasValue || !s.Deleted
	}

	if hasValue && len(o.Clock) >= longDataTypeClock && crdt.TypeOf(o) != crdt.None {
		return LongContext
	}
	return None
}

// Warning returns the sentence for a client that has written a key with this symptom, or "" for None.
func (s Symptom) Warning() string {
	switch s {
	case LongContext:
		return "This key's context is becoming too long for HTTP headers; move the value to a new key (docs/develop/data-types.md#long-lived-keys)."
	case LargeDataType:
		return "This value has reached half of its size limit; split it, or move it to a new key (docs/develop/data-types.md#long-lived-keys)."
	}
	return ""
}
