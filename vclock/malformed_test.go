package vclock

import (
	"errors"
	"slices"
	"testing"
	"time"
)

// malformedClocks break the order and the completeness on which Covers and Join rely.
var malformedClocks = map[string]Clock{
	"no run":           {{Actor{0, 1}, 1}},
	"no epoch":         {{Actor{1, 0}, 1}},
	"no counter":       {{actor(1), 0}},
	"unsorted actors":  {{actor(2), 1}, {actor(1), 1}},
	"a repeated actor": {{actor(1), 1}, {actor(1), 2}},
}

// These are offsets in the encoding of an object with one clock entry and small numbers.
const (
	offsetOfEntryIndex = 1 + 1 + minEntryBytes + 1 + iota
	offsetOfCounter
	offsetOfFlags
	offsetOfRequestID
)

func withByte(b []byte, offset int, value byte) []byte {
	b = slices.Clone(b)
	b[offset] = value
	return b
}

func TestMalformedClockIsNeverAccepted(t *testing.T) {
	for name, c := range malformedClocks {
		if _, err := DecodeObject(Object{Clock: c}.Append(nil)); !errors.Is(err, ErrDecode) {
			t.Errorf("%s in an object: %v", name, err)
		}
		if _, err := DecodeContext(EncodeContext(c, 1), 1); err != ErrContextDamaged {
			t.Errorf("%s in a context: %v", name, err)
		}
		if _, err := DecodeSession(EncodeSession(c, 1), 1); err != ErrSessionDamaged {
			t.Errorf("%s in a session token: %v", name, err)
		}
	}
}

func TestMalformedObjectIsNeverAccepted(t *testing.T) {
	first := Dot{actor(1), 1}
	second := Dot{actor(1), 2}
	encode := func(siblings ...Sibling) []byte { return Object{Clock: Clock{second}, Siblings: siblings}.Append(nil) }
	valid := encode(Sibling{Dot: second, RequestID: RequestID{1}})

	for name, b := range map[string][]byte{
		"an unknown format":        withByte(valid, 0, 9),
		"only an unknown format":   {9},
		"a dot without an entry":   withByte(valid, offsetOfEntryIndex, 1),
		"a dot with the counter 0": withByte(valid, offsetOfCounter, 2),
		"an unknown flag":          withByte(valid, offsetOfFlags, flagRequest|0x80),
		"an empty request id":      withByte(valid, offsetOfRequestID, 0),
		"unsorted siblings":        encode(Sibling{Dot: second}, Sibling{Dot: first}),
		"a repeated sibling":       encode(Sibling{Dot: first}, Sibling{Dot: first}),
		"a negative expiry":        encode(Sibling{Dot: first, Expiry: -1}),
		"a tombstone with a value": encode(Sibling{Dot: first, Deleted: true, Value: []byte("v")}),
	} {
		if _, err := DecodeObject(b); !errors.Is(err, ErrDecode) {
			t.Errorf("%s: %v", name, err)
		}
	}

	if _, err := DecodeRecord(Record{Actor: Actor{Run: 1}}.Append(nil)); !errors.Is(err, ErrDecode) {
		t.Errorf("an actor without an epoch: %v", err)
	}
}

func TestObjectBeyondItsBudgetIsRefusedAndNotShortened(t *testing.T) {
	o := fullRecord().Object
	const elements = 2 + 3 + 2 // clock entries, siblings and metadata pairs

	for limit := range elements + 1 {
		budget := limit
		got, err := DecodeObjectWithin(o.Append(nil), &budget)

		if fits := limit == elements; (err == nil) != fits || got.Equal(o) != fits {
			t.Errorf("a budget of %d: got %+v, %v", limit, got, err)
		}
	}
}

// Without an error, the caller would take the record for a deleted key.
func TestUnreadableRecordDoesNotCountAsDeleted(t *testing.T) {
	now := time.UnixMilli(1)
	lastWins := func() bool { return true }

	b := concurrentWrites(Write{Deleted: true}, Write{Value: []byte("v"), Expiry: 100}).Append(nil)
	for length := range len(b) {
		if _, err := RecordLives(b[:length], now, lastWins); !errors.Is(err, ErrDecode) {
			t.Errorf("the first %d of %d bytes: %v", length, len(b), err)
		}
	}

	const actorBytes = 8 + 1
	tombstone := concurrentWrites(Write{Deleted: true}).Append(nil)
	expiring := concurrentWrites(Write{Expiry: 1}).Append(nil)

	for name, b := range map[string][]byte{
		"an unknown format": withByte(tombstone, actorBytes, 9),
		"an unknown flag":   withByte(tombstone, actorBytes+offsetOfFlags, flagDeleted|0x80),
		"a missing expiry":  expiring[:actorBytes+offsetOfFlags+1],
	} {
		if _, err := RecordLives(b, now, lastWins); !errors.Is(err, ErrDecode) {
			t.Errorf("%s: %v", name, err)
		}
	}

	if lives, err := RecordLives(tombstone, now, lastWins); lives || err != nil {
		t.Errorf("an intact tombstone: got %t, %v", lives, err)
	}
}

func TestMalformedStubIsNeverAccepted(t *testing.T) {
	o := concurrentWrites(Write{Value: []byte("v")}).Object
	withMarkers := func(markers ...Dot) []byte {
		return Object{Clock: slices.Concat(o.Clock, markers), Siblings: o.Siblings}.AppendStub(nil, 0)
	}
	marker := Actor{5, markEpoch}
	header := withByte(make([]byte, 1+8+1+1), 0, formatStub)

	for name, b := range map[string][]byte{
		"an unknown format": withByte(withMarkers(), 0, formatObject),
		"a repeated marker": withMarkers(Dot{marker, 1}, Dot{marker, 2}),
		"an empty marker":   withMarkers(Dot{marker, 0}),
		"a value":           o.Append(header),
	} {
		if _, err := DecodeStub(b); !errors.Is(err, ErrDecode) {
			t.Errorf("%s: %v", name, err)
		}
	}
}
