// Package wire encodes and decodes the fields of binary records on disk and of messages between
// nodes.
//
// Integers are unsigned varints in their shortest form, hashes take eight bytes, and strings are
// prefixed with their length. Every value therefore has exactly one encoding, and equal values have
// equal bytes.
//
// A [Reader] remembers its first error, and all later reads return zero values. A decoder can
// therefore read all of its fields and check for an error once, at the end:
//
//	r := wire.Read(b, ErrMalformed)
//	p := point{x: r.Uint(maxX), name: r.Text()}
//	return p, r.End()
package wire

import (
	"encoding/binary"
	"fmt"
)

// Reader decodes fields from input that may be corrupt or untrusted. It allocates only strings and
// errors.
type Reader struct {
	rest      []byte
	err       error
	malformed error
}

// Read returns a Reader of b. All of the Reader's errors wrap malformed, so that callers can tell
// which format failed to decode.
func Read(b []byte, malformed error) Reader { return Reader{rest: b, malformed: malformed} }

// Fail records a decoding error, unless there already is one, and discards the remaining input.
func (r *Reader) Fail(format string, args ...any) {
	if r.err == nil {
		r.err = fmt.Errorf("%w: %s", r.malformed, fmt.Sprintf(format, args...))
	}
	r.rest = nil
}

// Err returns the first error.
func (r *Reader) Err() error { return r.err }

// Len returns the number of unread bytes.
func (r *Reader) Len() int { return len(r.rest) }

// End returns the first error. Unread input also counts as an error.
func (r *Reader) End() error {
	if r.err == nil && len(r.rest) != 0 {
		r.Fail("%d unexpected trailing bytes", len(r.rest))
	}
	return r.err
}

// Uint reads a varint. It fails if the value exceeds limit or is not in its shortest form.
func (r *Reader) Uint(limit uint64) uint64 {
	v, n := binary.Uvarint(r.rest)
	if n <= 0 || v > limit || n > 1 && r.rest[n-1] == 0 {
		r.Fail("bad integer")
		return 0
	}
	r.rest = r.rest[n:]
	return v
}

// Count reads the length of a list whose items take at least size bytes each. It fails if the
// remaining input is too short for that many items, so that a corrupt count cannot cause a huge
// allocation.
func (r *Reader) Count(size int) int { return int(r.Uint(uint64(len(r.rest) / size))) }

// Bool reads a field that [AppendBool] wrote.
func (r *Reader) Bool() bool { return r.Uint(1) == 1 }

// Uint32 reads a four-byte big-endian integer.
func (r *Reader) Uint32() uint32 {
	if b := r.Take(4); b != nil {
		return binary.BigEndian.Uint32(b)
	}
	return 0
}

// Uint64 reads an eight-byte big-endian integer.
func (r *Reader) Uint64() uint64 {
	if b := r.Take(8); b != nil {
		return binary.BigEndian.Uint64(b)
	}
	return 0
}

// Take returns the next n bytes, which alias the input. If fewer are left, it fails and returns
// nil.
func (r *Reader) Take(n int) []byte {
	if n > len(r.rest) {
		r.Fail("expected %d bytes, but only %d are left", n, len(r.rest))
		return nil
	}
	b := r.rest[:n:n]
	r.rest = r.rest[n:]
	return b
}

// Rest consumes and returns all unread bytes.
func (r *Reader) Rest() []byte { return r.Take(len(r.rest)) }

// Bytes reads a field that [AppendBytes] wrote. The result aliases the input.
func (r *Reader) Bytes() []byte { return r.Take(r.Count(1)) }

// Text reads a field that [AppendBytes] wrote, and copies it into a string.
func (r *Reader) Text() string { return string(r.Bytes()) }

// AppendUint appends v as a varint. v must not be negative.
func AppendUint[T ~int | ~uint16 | ~uint32 | ~uint64](b []byte, v T) []byte {
	return binary.AppendUvarint(b, uint64(v))
}

// AppendBytes appends the length of s, followed by s.
func AppendBytes[T ~string | ~[]byte](b []byte, s T) []byte {
	return append(binary.AppendUvarint(b, uint64(len(s))), s...)
}

// AppendBool appends v as one byte, 0 or 1.
func AppendBool(b []byte, v bool) []byte {
	if v {
		return append(b, 1)
	}
	return append(b, 0)
}
