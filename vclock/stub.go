package vclock

import (
	"encoding/binary"
	"math"
	"slices"
)

// A stub is an object whose only sibling lacks its value and content type. It has everything that is needed to replace that
// sibling: its clock, digest and context equal those of the complete object. Encoding a stub as an object panics, so a stub
// can be neither stored nor mistaken for a value by another node. A stub has this encoding of its own:
//
//	stub = 0x02 hash[8] checksum count (run[8] counter)* object
//
// The list holds the request markers, which are most of a busy key's clock, and the object holds the rest. Each counter is
// XORed with the preceding one, because their times have the same high bits. A marker then takes about 14 bytes instead of 24.
const formatStub = 2

// stubHashes takes the place of a sibling's content.
type stubHashes struct {
	checksum uint64 // see Sibling.contentChecksum
	hash     uint64 // defined by the caller of AppendStub
}

// IsStub reports whether the object comes from [DecodeStub], and therefore lacks its value.
func (o Object) IsStub() bool { return len(o.Siblings) == 1 && o.Siblings[0].stub != nil }

// StubHash returns the hash that was passed to [Object.AppendStub]. ok is false unless the sibling belongs to a stub.
func (s *Sibling) StubHash() (hash uint64, ok bool) {
	if s.stub == nil {
		return 0, false
	}
	return s.stub.hash, true
}

// CanBeStub reports whether the object has exactly one sibling, whose dot belongs to an actor.
func (o Object) CanBeStub() bool { return len(o.Siblings) == 1 && !o.Siblings[0].Dot.IsMark() }

// AppendStub appends the encoding of the object's stub to dst. [Object.CanBeStub] must be true. hash is any number
// by which the caller wants to recognize the sibling's content.
func (o Object) AppendStub(dst []byte, hash uint64) []byte {
	s, actors := o.Siblings[0], o.Clock.Unmarked()
	dst = binary.BigEndian.AppendUint64(append(dst, formatStub), hash)
	dst = binary.AppendUvarint(dst, s.contentChecksum())
	dst = binary.AppendUvarint(dst, uint64(len(o.Clock)-len(actors)))
	var previous uint64
	for _, d := range o.Clock {
		if d.IsMark() {
			dst = binary.AppendUvarint(binary.BigEndian.AppendUint64(dst, d.Actor.Run), d.Counter^previous)
			previous = d.Counter
		}
	}
	s.ContentType, s.Value, s.stub = "", nil, nil
	return Object{Clock: actors, Siblings: []Sibling{s}}.Append(dst)
}

// DecodeStub decodes a stub that occupies all of b. It accepts only the encoding that [Object.AppendStub] produces.
// Errors wrap [ErrDecode].
func DecodeStub(b []byte) (Object, error) {
	d := newDecoder(b)
	if d.Uint(formatStub) != formatStub {
		d.Fail("unknown format")
	}
	hashes := &stubHashes{hash: d.Uint64(), checksum: d.Uint(markSumMask)}
	marks := make(Clock, d.Count(8+1))
	var previous Dot
	for i := range marks {
		marks[i] = Dot{Actor: Actor{Run: d.Uint64(), Epoch: markEpoch}, Counter: d.Uint(math.MaxUint64) ^ previous.Counter}
		if marks[i].Actor.Run <= previous.Actor.Run || marks[i].Counter == 0 {
			d.Fail("bad request marker")
		}
		previous = marks[i]
	}
	o := d.readObject()
	if len(o.Siblings) != 1 || len(o.Siblings[0].ContentType)+len(o.Siblings[0].Value) > 0 || slices.ContainsFunc(o.Clock, Dot.IsMark) {
		d.Fail("not a stub")
	}
	if err := d.End(); err != nil {
		return Object{}, err
	}
	o.Clock, o.Siblings[0].stub = o.Clock.Join(marks), hashes
	return o, nil
}
