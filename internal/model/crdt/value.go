package crdt

import (
	"bytes"
	"cmp"
	"slices"
	"time"

	"cartwheel/vclock"
)

// stateMetaName is the name of the metadata pair in which a tombstone keeps its state, because a tombstone has no value.
const stateMetaName = "cartwheel:state"

// storeState makes an encoded state the content of a sibling.
func storeState(s *vclock.Sibling, t Type, encoded []byte, asTombstone bool) {
	s.ContentType, s.Deleted = t.ContentType(), asTombstone
	if asTombstone {
		s.Meta = []vclock.Pair{{Name: stateMetaName, Value: string(encoded)}}
	} else {
		s.Value = encoded
	}
}

// asTombstone returns the write that adds a state without entries to an object, and replaces nothing.
func (s *state) asTombstone(t vclock.Time) vclock.Write {
	var sibling vclock.Sibling
	storeState(&sibling, s.typ, s.encode(), true)
	return vclock.Write{Unmarked: true, Time: t, Deleted: true, ContentType: sibling.ContentType, Meta: sibling.Meta}
}

// encodedState returns the state that a sibling with the content type of a data type holds.
func encodedState(s *vclock.Sibling) []byte {
	if s.Deleted && len(s.Meta) == 1 && s.Meta[0].Name == stateMetaName {
		return []byte(s.Meta[0].Value)
	}
	return s.Value
}

// decodeSibling returns the state in a sibling, or an error if the sibling is not a state of type t.
func decodeSibling(s *vclock.Sibling, t Type, wanted sections) (*state, error) {
	if s.ContentType != t.ContentType() {
		return nil, wrongTypeError(t, "a value with the content type "+quote(s.ContentType))
	}
	decoded, err := decodeState(encodedState(s), t, wanted)
	if err != nil {
		return nil, wrongTypeError(t, "a value that cannot be decoded ("+err.Error()+")")
	}

	if decoded.since == 0 && !s.Deleted {
		decoded.since = s.Time // Earlier releases have stored only the time of the latest operation.
	}
	return decoded, nil
}

func wrongTypeError(t Type, found string) error {
	return newError(ErrWrongType, "the key is not a %s, because it has %s; delete the key to use it as a %s", t, found, t)
}

// TypeOf returns the data type of the first sibling that has the content type of a data type, or None.
func TypeOf(o vclock.Object) Type {
	for i := range o.Siblings {
		if t := TypeOfContent(o.Siblings[i].ContentType); t != None {
			return t
		}
	}
	return None
}

// HasState reports whether a value of o has the content type of t. That value may have expired.
func HasState(t Type, o vclock.Object) bool {
	return slices.ContainsFunc(o.Siblings, func(s vclock.Sibling) bool { return !s.Deleted && s.ContentType == t.ContentType() })
}

// HasSeveralStates reports whether an object in an ordinary bucket has several states of type t, and no other value.
func HasSeveralStates(t Type, o vclock.Object) bool {
	if TypeOf(o) != t {
		return false
	}
	states := 0
	for i := range o.Siblings {
		switch sibling := &o.Siblings[i]; {
		case isOwnState(sibling, t):
			states++
		case !sibling.Deleted:
			return false
		}
	}
	return states > 1
}

// isOwnState reports whether a sibling is a state of type t that a replica has written. A state that a
// client has stored as a plain value does not count, because its clock does not cover its sibling.
func isOwnState(sibling *vclock.Sibling, t Type) bool {
	if sibling.ContentType != t.ContentType() {
		return false // This spares plain values the cost of an error message.
	}

	s, err := decodeSibling(sibling, t, valueSections)
	return err == nil && (sibling.Deleted || s.clock.Covers(sibling.Dot))
}

// SharesOperations reports whether a sibling is a state that includes some of the operations that the clock covers.
func SharesOperations(sibling *vclock.Sibling, clock vclock.Clock) bool {
	t := TypeOfContent(sibling.ContentType)
	if t == None {
		return false
	}
	s, err := decodeSibling(sibling, t, 0)
	return err == nil && overlap(s.clock, clock)
}

// Value is the join of an object's siblings.
type Value struct {
	Type   Type
	Expiry int64 // when the value expires, in Unix milliseconds, or 0 for never
	state  *state

	storedExpiry int64 // like Expiry, but Never if the expiry was cleared
}

// Read returns the value that an object has at the given time. It fails with [ErrWrongType] if a live sibling is not a
// state of type t. The result shares memory with o.
func Read(t Type, o vclock.Object, now time.Time) (Value, error) {
	if len(o.Siblings) == 1 {
		return readValue(t, o, now, valueSections) // The writer has settled the state.
	}
	return readValue(t, o, now, allSections)
}

func readValue(t Type, o vclock.Object, now time.Time, wanted sections) (Value, error) {
	v, states, endless := Value{Type: t, state: &state{typ: t}}, 0, false
	cutoff := expiryCutoff(o, now.UnixMilli())
	var corrections []cancellation
	var renewedSince vclock.Time
	for i := range o.Siblings {
		sibling := &o.Siblings[i]
		if hasExpired(sibling, cutoff) || sibling.Deleted && sibling.ContentType != t.ContentType() {
			continue
		}
		s, err := decodeSibling(sibling, t, wanted)
		switch {
		case err != nil && hasExpired(sibling, now.UnixMilli()):
			continue
		case err != nil:
			return Value{}, err
		case sibling.Deleted && len(s.clock) == 0 && len(s.deferred) == 0:
			// This correction has only cancellations, and a join would copy the whole state.
			corrections = append(corrections, s.cancelled...)
			continue
		}
		if sibling.Expiry != 0 {
			renewedSince = earlierStart(renewedSince, s.since)
		}
		if states++; states > 1 {
			s = joinCopies(v.state, s)
		}
		v.state = s
		if !sibling.Deleted {
			v.storedExpiry, endless = max(v.storedExpiry, sibling.Expiry), endless || sibling.Expiry == 0
		}
	}
	v.state.addCancellations(slices.DeleteFunc(corrections, v.state.hasCancelled))
	if states > 1 {
		v.state.settle()
	}
	v.state.since = cmp.Or(renewedSince, v.state.since)
	v.state.dropRemovedByExpired(o, cutoff)

	if endless && v.storedExpiry != 0 && !sharesExpiry(t, o, v.storedExpiry, now) {
		v.storedExpiry = Never // Without any time, the next update would forget the renewals among the siblings.
	}
	if v.storedExpiry != Never {
		v.Expiry = v.storedExpiry
	}
	return v, nil
}

func hasExpired(s *vclock.Sibling, now int64) bool {
	return !s.Deleted && s.Expiry != 0 && s.Expiry <= now
}

// expiryCutoff returns the time at which a sibling must still have been alive to be a part of the value. A renewal
// extends the life of the whole value, so that includes each concurrent sibling that expired after the renewals began.
func expiryCutoff(o vclock.Object, now int64) int64 {
	if !slices.ContainsFunc(o.Siblings, func(s vclock.Sibling) bool { return hasExpired(&s, now) }) {
		return now
	}

	cutoff := now
	isCounted := make([]bool, len(o.Siblings))
	for changed := true; changed; {
		changed = false
		for i := range o.Siblings {
			if s := &o.Siblings[i]; !isCounted[i] && !s.Deleted && !hasExpired(s, cutoff) {
				if start, isRenewal := renewalStart(s); isRenewal {
					cutoff = min(cutoff, start.Wall().UnixMilli())
				}
				isCounted[i], changed = true, true
			}
		}
	}
	return cutoff
}

// renewalStart returns the time since which a live sibling has kept the value from expiring. A state without an expiry time
// renews nothing, unless an earlier release has written it: there, an operation without a time cleared the expiry.
func renewalStart(sibling *vclock.Sibling) (start vclock.Time, isRenewal bool) {
	if t := TypeOfContent(sibling.ContentType); t != None {
		if s, err := decodeState(sibling.Value, t, 0); err == nil && s.since != 0 {
			return s.since, sibling.Expiry != 0
		}
	}
	return sibling.Time, true // The sibling is a state of an earlier release, or a plain value.
}

// Exists reports whether the key has a value. A set or map that has been emptied exists until the key is deleted.
func (v Value) Exists() bool { return len(v.state.entries) > 0 }

// Sketch returns the encoded sketch of a value of type HLL that exists. The operation "merge" accepts it.
func (v Value) Sketch() []byte { return mergeSketches(v.state.entries, MaxPrecision).encode() }

// Encode returns the value as one state, which is how the routes for plain objects show it. The ledger is left out.
func (v Value) Encode() []byte {
	s := *v.state
	s.ledger, s.since = nil, 0
	return s.encode()
}

// AsOperation returns the operation that gives an empty key this value, which must exist. It fails if a counter is
// outside the range of a signed 64-bit integer. The operation has no [Operation.Source], so it cannot be forwarded.
func (v Value) AsOperation() (*Operation, error) {
	var writes []write
	for rest := v.state.entries; len(rest) > 0; {
		w := write{path: rest[0].path}
		n := slices.IndexFunc(rest, func(e entry) bool { return !bytes.Equal(e.path, w.path) })
		if n < 0 {
			n = len(rest)
		}
		switch entries := rest[:n]; w.path.kindIn(v.Type) {
		case kindCounter:
			sum := v.state.sumShares(entries)
			if !sum.IsInt64() {
				return nil, newError(ErrInvalid, "the %s is %s, which is too large for a single increment", w.path.describe(), sum)
			}
			w.amount = sum.Int64()
		case kindFlag:
			w.enable = slices.ContainsFunc(entries, isEnabled)
		case kindRegister:
			w.text = string(latestText(entries))
		case kindSketch:
			w.sketches = [][]byte{v.Sketch()}
		}
		writes, rest = append(writes, w), rest[n:]
	}
	return newOperation(v.Type, nil, nil, writes), nil
}

// latestText returns the value of a register: the latest text, or the greater text if the times are equal. A payload
// starts with its time, so that is the greatest payload.
func latestText(entries []entry) []byte {
	return slices.MaxFunc(entries, func(a, b entry) int { return bytes.Compare(a.payload, b.payload) }).payload[registerTimeBytes:]
}

const registerTimeBytes = 8

// HasRequest reports whether the ledger of one of the object's states has the request.
func HasRequest(o vclock.Object, id vclock.RequestID) bool { return len(DotsOfRequest(o, id)) > 0 }

// DotsOfRequest returns the dots under which the ledgers of the object's states have the request. There are several dots
// if several replicas have applied the request.
func DotsOfRequest(o vclock.Object, id vclock.RequestID) (dots []vclock.Dot) {
	request := hashRequest(id)
	for _, s := range decodeLedgers(o) {
		for i := range s.ledger {
			if e := &s.ledger[i]; request != 0 && e.request == request && !slices.Contains(dots, e.dot) {
				dots = append(dots, e.dot)
			}
		}
	}
	return dots
}

// HasIdempotencyKey reports whether the ledger of one of the object's states has an operation with an idempotency key.
// It reads only the headers of the states.
func HasIdempotencyKey(o vclock.Object) bool {
	return slices.ContainsFunc(o.Siblings, func(s vclock.Sibling) bool {
		t, encoded := stateWithLedger(&s)
		return t != None && len(encoded) >= headerBytes && encoded[0] == formatState && encoded[1]&flagIdempotencyKeys != 0
	})
}

// decodeLedgers returns the states of an object without their entries. It leaves out the siblings that are not valid
// states, because a client can store any bytes under any content type in an ordinary bucket.
func decodeLedgers(o vclock.Object) (states []*state) {
	for i := range o.Siblings {
		if t, encoded := stateWithLedger(&o.Siblings[i]); t != None {
			if s, err := decodeState(encoded, t, ledgerSections); err == nil {
				states = append(states, s)
			}
		}
	}
	return states
}
