package vclock

import (
	"encoding/binary"
	"errors"
	"math"
	"math/bits"
	"slices"

	"cartwheel/internal/base/wire"
)

// formatObject is the first byte of an encoded object.
const formatObject = 1

// ErrDecode is wrapped by every decoding error of this package.
var ErrDecode = errors.New("vclock: malformed object")

const (
	flagDeleted = 1 << iota
	flagExpiry
	flagRequest
	flagsKnown = flagDeleted | flagExpiry | flagRequest
)

// An object has the following binary layout. Integers are unsigned varints, unless a size in bytes
// is given.
//
//	object  = 0x01 clock count sibling*
//	clock   = count (run[8] epoch counter)*              sorted by actor
//	sibling = entry-index (counter-of-entry - counter) content
//	content = flags[1] request-id[16]? time[8] expiry? type meta-count (name value)* value
//
// A sibling's dot is encoded relative to its actor's clock entry. The dot therefore usually takes
// two bytes, and a dot that the clock does not cover cannot be represented.
//
// For example, in an object with the clock {A:3, B:1}, A is entry 0 and B is entry 1. The dots A3
// and B1 are encoded as (0, 0) and (1, 0), and A2 would be (0, 1).

// Size returns the length of the object's encoding in bytes.
func (o Object) Size() int {
	n := 1 + uvarintLen(uint64(len(o.Clock))) + uvarintLen(uint64(len(o.Siblings)))
	for _, d := range o.Clock {
		n += 8 + uvarintLen(d.Actor.Epoch) + uvarintLen(d.Counter)
	}
	for i := range o.Siblings {
		n += o.Siblings[i].encodedSize(o.Clock)
	}
	return n
}

// encodedSize returns the length of the sibling's encoding in an object with the clock c.
func (s *Sibling) encodedSize(c Clock) int {
	i, _ := c.find(s.Dot.Actor)
	n := uvarintLen(uint64(i)) + uvarintLen(c.Get(s.Dot.Actor)-s.Dot.Counter) + 1 + 8
	if s.RequestID != (RequestID{}) {
		n += len(s.RequestID)
	}
	if s.Expiry != 0 {
		n += uvarintLen(uint64(s.Expiry))
	}
	n += bytesLen(len(s.ContentType)) + uvarintLen(uint64(len(s.Meta)))
	for _, p := range s.Meta {
		n += bytesLen(len(p.Name)) + bytesLen(len(p.Value))
	}
	return n + bytesLen(len(s.Value))
}

// bytesLen returns the encoded length of a string of n bytes, including its length prefix.
func bytesLen(n int) int { return uvarintLen(uint64(n)) + n }

// uvarintLen returns the encoded length of v. A varint has 7 bits per byte, and 0 takes one byte.
func uvarintLen(v uint64) int { return (bits.Len64(v|1) + 6) / 7 }

// Append appends the object's encoding to dst. Every object has exactly one encoding. Append panics
// if the clock does not cover a sibling's dot.
func (o Object) Append(dst []byte) []byte {
	dst, _ = o.AppendShared(dst, math.MaxInt)
	return dst
}

// AppendShared is like [Object.Append], but does not copy values of at least minShared bytes. The
// encoding is head followed by the slices in tail, which include those values. If there is no such
// value, tail is nil.
func (o Object) AppendShared(dst []byte, minShared int) (head []byte, tail [][]byte) {
	dst = append(dst, formatObject)
	dst = appendClock(dst, o.Clock)
	dst = binary.AppendUvarint(dst, uint64(len(o.Siblings)))
	var pieces [][]byte
	for i := range o.Siblings {
		s := &o.Siblings[i]
		// The encoding cannot represent an uncovered dot, so no input can cause this panic. It
		// would be a bug that has broken the invariant of [Object].
		index, ok := o.Clock.find(s.Dot.Actor)
		if !ok || s.Dot.Counter > o.Clock[index].Counter {
			panic("vclock: a sibling's dot is not covered by its object's clock")
		}
		dst = binary.AppendUvarint(dst, uint64(index))
		dst = binary.AppendUvarint(dst, o.Clock[index].Counter-s.Dot.Counter)
		dst = s.appendContentBeforeValue(dst)
		if len(s.Value) < minShared {
			dst = append(dst, s.Value...)
			continue
		}
		// The next piece continues in the unused capacity of dst.
		pieces = append(pieces, slices.Clip(dst), s.Value)
		dst = dst[len(dst):]
	}
	if pieces == nil {
		return dst, nil
	}
	if len(dst) > 0 {
		pieces = append(pieces, dst)
	}
	return pieces[0], pieces[1:]
}

func appendClock(dst []byte, c Clock) []byte {
	dst = binary.AppendUvarint(dst, uint64(len(c)))
	for _, d := range c {
		dst = binary.BigEndian.AppendUint64(dst, d.Actor.Run)
		dst = binary.AppendUvarint(dst, d.Actor.Epoch)
		dst = binary.AppendUvarint(dst, d.Counter)
	}
	return dst
}

// appendContent appends the encoding of all fields of s except the dot.
func (s *Sibling) appendContent(dst []byte) []byte {
	return append(s.appendContentBeforeValue(dst), s.Value...)
}

// appendContentBeforeValue is like appendContent, but stops after the length of the value.
func (s *Sibling) appendContentBeforeValue(dst []byte) []byte {
	if s.stub != nil {
		panic("vclock: a stub must not be stored or sent as an object")
	}
	var flags byte
	if s.Deleted {
		flags |= flagDeleted
	}
	if s.Expiry != 0 {
		flags |= flagExpiry
	}
	if s.RequestID != (RequestID{}) {
		flags |= flagRequest
	}
	dst = append(dst, flags)
	if flags&flagRequest != 0 {
		dst = append(dst, s.RequestID[:]...)
	}
	dst = binary.BigEndian.AppendUint64(dst, uint64(s.Time))
	if flags&flagExpiry != 0 {
		dst = binary.AppendUvarint(dst, uint64(s.Expiry))
	}
	dst = wire.AppendBytes(dst, s.ContentType)
	dst = binary.AppendUvarint(dst, uint64(len(s.Meta)))
	for _, p := range s.Meta {
		dst = wire.AppendBytes(dst, p.Name)
		dst = wire.AppendBytes(dst, p.Value)
	}
	return binary.AppendUvarint(dst, uint64(len(s.Value)))
}

// DecodeObject decodes an object that occupies all of b. It accepts only the encoding that Append
// produces. The siblings' values alias b. Errors wrap [ErrDecode].
func DecodeObject(b []byte) (Object, error) {
	d := newDecoder(b)
	o := d.readObject()
	if err := d.End(); err != nil {
		return Object{}, err
	}
	return o, nil
}

// DecodeObjectWithin is like [DecodeObject], but limits the memory that untrusted input can
// allocate. Clock entries, siblings and metadata pairs take up to 16 times more memory than their
// encoding, so it subtracts their number from *budget. If *budget becomes negative, it fails
// without allocating them.
func DecodeObjectWithin(b []byte, budget *int) (Object, error) {
	d := newDecoder(b)
	d.budget = budget
	o := d.readObject()
	if err := d.End(); err != nil {
		return Object{}, err
	}
	return o, nil
}

// Append appends the record's encoding to dst: the actor, followed by the object.
func (r Record) Append(dst []byte) []byte {
	dst, _ = r.AppendShared(dst, math.MaxInt)
	return dst
}

// AppendShared is like [Record.Append], but shares large values as [Object.AppendShared] does.
func (r Record) AppendShared(dst []byte, minShared int) (head []byte, tail [][]byte) {
	dst = binary.BigEndian.AppendUint64(dst, r.Actor.Run)
	dst = binary.AppendUvarint(dst, r.Actor.Epoch)
	return r.Object.AppendShared(dst, minShared)
}

// DecodeRecord decodes a record that occupies all of b. Like [DecodeObject], it is strict and its
// result aliases b.
func DecodeRecord(b []byte) (Record, error) {
	d := newDecoder(b)
	r := Record{Actor: Actor{Run: d.Uint64(), Epoch: d.Uint(math.MaxUint64)}}
	if d.Err() == nil && (r.Actor.Run == 0) != (r.Actor.Epoch == 0) {
		d.Fail("incomplete actor id")
	}
	if d.Err() != nil {
		return Record{}, d.Err()
	}
	o, err := DecodeObject(d.Rest())
	r.Object = o
	return r, err
}

// DecodeFirstMeta returns the user metadata of the first sibling of an encoded record. start may end
// anywhere after that metadata, and so need not include a value. Errors wrap [ErrDecode].
func DecodeFirstMeta(start []byte) ([]Pair, error) {
	d := newDecoder(start)
	d.Uint64()             // the actor's run
	d.Uint(math.MaxUint64) // the actor's epoch
	if d.Uint(formatObject) != formatObject {
		d.Fail("unknown format")
	}

	clock := d.readClock()
	if d.Uint(math.MaxUint64) == 0 {
		d.Fail("no siblings")
	}
	first := d.readSiblingBeforeValue(clock)
	if d.Err() != nil {
		return nil, d.Err()
	}
	return first.Meta, nil
}

// decoder reads clocks, siblings and objects.
type decoder struct {
	wire.Reader
	budget *int // see DecodeObjectWithin; nil means no limit
}

func newDecoder(b []byte) decoder { return decoder{Reader: wire.Read(b, ErrDecode)} }

// readCount reads the length of a list whose elements take at least size bytes each, and charges
// the length to the budget. If the budget is exceeded, it fails the decoder and returns 0.
func (d *decoder) readCount(size int) int {
	n := d.Count(size)
	if d.budget != nil {
		if *d.budget -= n; *d.budget < 0 {
			d.Fail("too many elements")
			return 0
		}
	}
	return n
}

const (
	minEntryBytes   = 8 + 1 + 1             // run, epoch, counter
	minSiblingBytes = 1 + 1 + 1 + 8 + 1 + 1 // dot, flags, time, type, meta count
	minPairBytes    = 1 + 1
)

func (d *decoder) readClock() Clock {
	n := d.readCount(minEntryBytes)
	if n == 0 {
		return nil
	}
	c := make(Clock, 0, n)
	for range n {
		e := Dot{Actor: Actor{Run: d.Uint64(), Epoch: d.Uint(math.MaxUint64)}, Counter: d.Uint(math.MaxUint64)}
		if d.Err() != nil {
			return nil
		}
		if e.Counter == 0 || e.Actor.Run == 0 || e.Actor.Epoch == 0 {
			d.Fail("empty clock entry")
			return nil
		}
		// Require sorted, distinct actors. Each clock must have only one encoding, and Digest and
		// find depend on the order.
		if len(c) > 0 && c[len(c)-1].Actor.Compare(e.Actor) >= 0 {
			d.Fail("clock out of order")
			return nil
		}
		c = append(c, e)
	}
	return c
}

func (d *decoder) readObject() Object {
	if f := d.Take(1); f == nil || f[0] != formatObject {
		d.Fail("unknown format")
		return Object{}
	}
	o := Object{Clock: d.readClock()}
	n := d.readCount(minSiblingBytes)
	if n > 0 {
		o.Siblings = make([]Sibling, 0, n)
	}
	for range n {
		s := d.readSiblingBeforeValue(o.Clock)
		s.Value = d.Bytes()
		if s.Deleted && len(s.Value) > 0 {
			d.Fail("a tombstone with a value")
		}
		if d.Err() != nil {
			return Object{}
		}
		if k := len(o.Siblings); k > 0 && o.Siblings[k-1].compare(&s) >= 0 {
			d.Fail("siblings out of order")
			return Object{}
		}
		o.Siblings = append(o.Siblings, s)
	}
	return o
}

func (d *decoder) readSiblingBeforeValue(c Clock) Sibling {
	index, offset := d.Uint(math.MaxUint64), d.Uint(math.MaxUint64)
	if d.Err() != nil {
		return Sibling{}
	}
	// The offset must be below the entry's counter, because the dot's counter is at least 1.
	if index >= uint64(len(c)) || offset >= c[index].Counter {
		d.Fail("a sibling's version (dot) is not part of the object's vector clock")
		return Sibling{}
	}
	s := Sibling{Dot: Dot{Actor: c[index].Actor, Counter: c[index].Counter - offset}}
	flags := d.Take(1)
	if flags == nil || flags[0]&^flagsKnown != 0 {
		d.Fail("unknown flags")
		return Sibling{}
	}
	s.Deleted = flags[0]&flagDeleted != 0
	if flags[0]&flagRequest != 0 {
		copy(s.RequestID[:], d.Take(len(s.RequestID)))
		if s.RequestID == (RequestID{}) {
			d.Fail("empty request id")
		}
	}
	s.Time = Time(d.Uint64())
	if flags[0]&flagExpiry != 0 {
		s.Expiry = int64(d.Uint(math.MaxUint64))
		if s.Expiry <= 0 {
			d.Fail("bad expiry")
		}
	}
	s.ContentType = internContentType(d.Bytes())
	if n := d.readCount(minPairBytes); n > 0 {
		s.Meta = make([]Pair, 0, n)
		for range n {
			s.Meta = append(s.Meta, Pair{Name: d.Text(), Value: d.Text()})
		}
	}
	return s
}

// internContentType returns string(b), without allocating for the most common content types.
func internContentType(b []byte) string {
	for _, common := range [...]string{"application/json", "application/octet-stream", "text/plain"} {
		if string(b) == common {
			return common
		}
	}
	return string(b)
}
