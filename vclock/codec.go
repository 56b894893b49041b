package vclock

import (
	"encoding/binary"
	"errors"
	"math"
	"math/bits"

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

// The layout, integers as unsigned varints unless sized:
//
//	object  = 0x01 clock count sibling*
//	clock   = count (run[8] epoch counter)*        sorted by actor
//	sibling = entry-index (counter-of-entry - counter) content
//	content = flags[1] request-id[16]? time[8] expiry? type meta-count (name value)* value
//
// A sibling's dot is given relative to its actor's clock entry, which every dot must have:
// it costs two bytes, and a dot beyond the clock cannot be written down.
//
// For example, the object with clock {A:3, B:1} and siblings A3 and B1, where A is the entry 0 and
// B the entry 1, names the dots as (0, 0) and (1, 0). A sibling A2 beside A3 would be (0, 1).

// Size returns the length of the encoding.
func (o Object) Size() int {
	n := 1 + uvarintLen(uint64(len(o.Clock))) + uvarintLen(uint64(len(o.Siblings)))
	for _, d := range o.Clock {
		n += 8 + uvarintLen(d.Actor.Epoch) + uvarintLen(d.Counter)
	}
	for i := range o.Siblings {
		n += o.Siblings[i].size(o.Clock)
	}
	return n
}

func (s *Sibling) size(c Clock) int {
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

// bytesLen returns the length of a text of n bytes with its own length in front.
func bytesLen(n int) int { return uvarintLen(uint64(n)) + n }

// uvarintLen returns how many bytes a varint takes: each has 7 bits of it, and 0 takes one as well.
func uvarintLen(v uint64) int { return (bits.Len64(v|1) + 6) / 7 }

// Append appends the encoding to dst. There is exactly one encoding per object.
func (o Object) Append(dst []byte) []byte {
	dst = append(dst, formatObject)
	dst = appendClock(dst, o.Clock)
	dst = binary.AppendUvarint(dst, uint64(len(o.Siblings)))
	for i := range o.Siblings {
		s := &o.Siblings[i]
		// See [Object]. No input leads here, as no encoding can say such a thing: it is a fault of
		// this program.
		at, ok := o.Clock.find(s.Dot.Actor)
		if !ok || s.Dot.Counter > o.Clock[at].Counter {
			panic("vclock: a sibling's dot is not covered by its object's clock")
		}
		dst = binary.AppendUvarint(dst, uint64(at))
		dst = binary.AppendUvarint(dst, o.Clock[at].Counter-s.Dot.Counter)
		dst = s.appendContent(dst)
	}
	return dst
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

func (s *Sibling) appendContent(dst []byte) []byte {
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
	return wire.AppendBytes(dst, s.Value)
}

// DecodeObject decodes the whole of b. It accepts only what Append writes, so bytes and
// objects match one to one. The siblings' values alias b. Errors wrap [ErrDecode].
func DecodeObject(b []byte) (Object, error) {
	d := decode(b)
	o := d.object()
	if err := d.End(); err != nil {
		return Object{}, err
	}
	return o, nil
}

// DecodeObjectWithin is [DecodeObject] for input of unknown origin. Clock entries, siblings and metadata pairs take up to
// 16 times more memory than their encoding, so it subtracts their number from *budget. If that makes *budget negative, it
// fails without allocating them.
func DecodeObjectWithin(b []byte, budget *int) (Object, error) {
	d := decode(b)
	d.budget = budget
	o := d.object()
	if err := d.End(); err != nil {
		return Object{}, err
	}
	return o, nil
}

// Append appends the encoding of the record: the actor, then the object.
func (r Record) Append(dst []byte) []byte {
	dst = binary.BigEndian.AppendUint64(dst, r.Actor.Run)
	dst = binary.AppendUvarint(dst, r.Actor.Epoch)
	return r.Object.Append(dst)
}

// DecodeRecord decodes the whole of b, as strictly as [DecodeObject] and aliasing b alike.
func DecodeRecord(b []byte) (Record, error) {
	d := decode(b)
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

// decoder reads clocks, siblings and objects.
type decoder struct {
	wire.Reader
	budget *int // see DecodeObjectWithin; nil means no limit
}

func decode(b []byte) decoder { return decoder{Reader: wire.Read(b, ErrDecode)} }

// count reads the length of a list whose elements take at least size bytes each.
func (d *decoder) count(size int) int {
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
	minEntry   = 8 + 1 + 1             // run, epoch, counter
	minSibling = 1 + 1 + 1 + 8 + 1 + 1 // dot, flags, time, type, meta count
	minPair    = 1 + 1
)

func (d *decoder) clock() Clock {
	n := d.count(minEntry)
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
		// Sorted, and each actor once: there must be one encoding per clock, as digests and find
		// depend on the order.
		if len(c) > 0 && c[len(c)-1].Actor.Compare(e.Actor) >= 0 {
			d.Fail("clock out of order")
			return nil
		}
		c = append(c, e)
	}
	return c
}

func (d *decoder) object() Object {
	if f := d.Take(1); f == nil || f[0] != formatObject {
		d.Fail("unknown format")
		return Object{}
	}
	o := Object{Clock: d.clock()}
	n := d.count(minSibling)
	if n > 0 {
		o.Siblings = make([]Sibling, 0, n)
	}
	for range n {
		s := d.sibling(o.Clock)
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

func (d *decoder) sibling(c Clock) Sibling {
	at, back := d.Uint(math.MaxUint64), d.Uint(math.MaxUint64)
	if d.Err() != nil {
		return Sibling{}
	}
	// back is below the entry's counter, or the dot's own counter would be 0 or less.
	if at >= uint64(len(c)) || back >= c[at].Counter {
		d.Fail("dot is not covered by the clock")
		return Sibling{}
	}
	s := Sibling{Dot: Dot{Actor: c[at].Actor, Counter: c[at].Counter - back}}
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
	s.ContentType = contentType(d.Bytes())
	if n := d.count(minPair); n > 0 {
		s.Meta = make([]Pair, 0, n)
		for range n {
			s.Meta = append(s.Meta, Pair{Name: d.Text(), Value: d.Text()})
		}
	}
	s.Value = d.Bytes()
	if s.Deleted && len(s.Value) > 0 {
		d.Fail("a tombstone with a value")
	}
	return s
}

// contentType is string(b), without an allocation for the commonest types.
func contentType(b []byte) string {
	for _, common := range [...]string{"application/json", "application/octet-stream", "text/plain"} {
		if string(b) == common {
			return common
		}
	}
	return string(b)
}
