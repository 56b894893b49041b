// Package wire reads and writes the fields that records on disk and messages between nodes consist of.
//
// Integers are unsigned varints in their shortest form, hashes take eight bytes, and strings have their
// length in front. So a value has one encoding only, and equal values have equal bytes.
//
// A [Reader] keeps its first error. Every later read returns zero, so a decoder reads all its fields and asks once,
// at the end, whether all was well:
//
//	r := wire.Read(b, ErrMalformed)
//	p := point{x: r.Uint(maxX), name: r.Text()}
//	return p, r.End()
package wire

import (
	"encoding/binary"
	"fmt"
)

// Reader reads fields from bytes that may be damaged or made by somebody else. It allocates nothing but strings and
// errors.
type Reader struct {
	rest      []byte
	err       error
	malformed error
}

// Read returns a Reader of b. Its errors wrap malformed, by which callers know whose bytes were bad.
func Read(b []byte, malformed error) Reader { return Reader{rest: b, malformed: malformed} }

// Fail makes the reading fail, unless it has failed already.
func (r *Reader) Fail(format string, args ...any) {
	if r.err == nil {
		r.err = fmt.Errorf("%w: %s", r.malformed, fmt.Sprintf(format, args...))
	}
	r.rest = nil
}

// Err returns the first error.
func (r *Reader) Err() error { return r.err }

// Len returns how many bytes are left.
func (r *Reader) Len() int { return len(r.rest) }

// End returns the first error. Bytes that are left are one.
func (r *Reader) End() error {
	if r.err == nil && len(r.rest) != 0 {
		r.Fail("%d unexpected trailing bytes", len(r.rest))
	}
	return r.err
}

// Uint reads an integer of at most limit.
func (r *Reader) Uint(limit uint64) uint64 {
	v, n := binary.Uvarint(r.rest)
	if n <= 0 || v > limit || n > 1 && r.rest[n-1] == 0 {
		r.Fail("bad integer")
		return 0
	}
	r.rest = r.rest[n:]
	return v
}

// Count reads a number of items of at least size bytes each. A damaged count cannot make the decoder allocate more
// than a small multiple of the input.
func (r *Reader) Count(size int) int { return int(r.Uint(uint64(len(r.rest) / size))) }

// Bool reads what [AppendBool] writes.
func (r *Reader) Bool() bool { return r.Uint(1) == 1 }

// Uint32 reads four bytes.
func (r *Reader) Uint32() uint32 {
	if b := r.Take(4); b != nil {
		return binary.BigEndian.Uint32(b)
	}
	return 0
}

// Uint64 reads eight bytes.
func (r *Reader) Uint64() uint64 {
	if b := r.Take(8); b != nil {
		return binary.BigEndian.Uint64(b)
	}
	return 0
}

// Take returns the next n bytes, nil if there are not so many. They share the memory of the input.
func (r *Reader) Take(n int) []byte {
	if n > len(r.rest) {
		r.Fail("expected %d bytes, but only %d are left", n, len(r.rest))
		return nil
	}
	b := r.rest[:n:n]
	r.rest = r.rest[n:]
	return b
}

// Rest returns all that is left.
func (r *Reader) Rest() []byte { return r.Take(len(r.rest)) }

// Bytes reads what [AppendBytes] writes. The result shares the memory of the input.
func (r *Reader) Bytes() []byte { return r.Take(r.Count(1)) }

// Text reads what [AppendBytes] writes.
func (r *Reader) Text() string { return string(r.Bytes()) }

// AppendUint appends an integer, which must not be negative.
func AppendUint[T ~int | ~uint16 | ~uint32 | ~uint64](b []byte, v T) []byte {
	return binary.AppendUvarint(b, uint64(v))
}

// AppendBytes appends a string behind its length.
func AppendBytes[T ~string | ~[]byte](b []byte, s T) []byte {
	return append(binary.AppendUvarint(b, uint64(len(s))), s...)
}

// AppendBool appends one byte.
func AppendBool(b []byte, v bool) []byte {
	if v {
		return append(b, 1)
	}
	return append(b, 0)
}
