// Package ageing recognizes the keys that are approaching a limit, which long-lived keys do because every new actor of an
// owner makes them larger (docs/decisions/0001). [Of] is the rule, and a [Tracker] remembers the keys for "doctor".
package ageing

import (
	"cmp"
	"encoding/base64"
	"math/bits"

	"cartwheel/internal/base/valuesize"
	"cartwheel/internal/data/crdt"
	"cartwheel/vclock"
)

// Symptom says which limit a key is approaching.
type Symptom uint8

const (
	None Symptom = iota
	LongContext
	LargeDataType
)

const (
	// longContextBytes leaves room for the other headers within the 4 KiB that nginx accepts by default.
	longContextBytes = 3000
	// minActorBytes is how much of a long context must be due to actors. Request markers alone can make the context of a
	// young key long, but their number is bounded, and a new key would have as many.
	minActorBytes = 1000
	// longDataTypeClock is half of the entries that a session token can have. Data types send no context in headers.
	longDataTypeClock = 500

	// An encoded context consists of a frame and the clock's entries, in base64.
	frameBytes    = 15
	maxEntryBytes = 28
	minLongClock  = (longContextBytes*3/4 - frameBytes) / maxEntryBytes
)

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

	if hasValue && len(o.Clock) >= minLongClock && hasLongContext(o) {
		return LongContext
	}
	return None
}

func hasLongContext(o vclock.Object) bool {
	if crdt.TypeOf(o) != crdt.None {
		return len(o.Clock) >= longDataTypeClock
	}

	var all, actors int
	for _, d := range o.Clock {
		size := 8 + varintBytes(d.Actor.Epoch) + varintBytes(d.Counter)
		all += size
		if !d.IsMark() {
			actors += size
		}
	}
	return base64.StdEncoding.EncodedLen(frameBytes+all) >= longContextBytes && base64.StdEncoding.EncodedLen(actors) >= minActorBytes
}

func varintBytes(n uint64) int { return (bits.Len64(n|1) + 6) / 7 }

// Warning returns the sentence for a client that has written a key with this symptom, or "" for None.
func (s Symptom) Warning() string {
	switch s {
	case LongContext:
		return "This key's context is becoming too long for HTTP headers; move the value to a new key (docs/develop/long-lived-keys.md)."
	case LargeDataType:
		return "This value has reached half of its size limit; split it, or move it to a new key (docs/develop/long-lived-keys.md)."
	}
	return ""
}
